# Prometheus for the three members of `npm run cluster`. The dashboard selects members by the labels
# `namespace` and `pod`, so they are needed outside Kubernetes too. A pod's name ends in a number.
scrape_configs:
  - job_name: jackdaw
    scrape_interval: 5s
    static_configs:
      - { targets: ["127.0.0.1:8380"], labels: { namespace: local, pod: jackdaw-0 } }
      - { targets: ["127.0.0.1:8381"], labels: { namespace: local, pod: jackdaw-1 } }
      - { targets: ["127.0.0.1:8382"], labels: { namespace: local, pod: jackdaw-2 } }
