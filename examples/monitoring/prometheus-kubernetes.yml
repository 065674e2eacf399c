# Prometheus in Kubernetes, without the operator. Its service account must list and watch pods.
scrape_configs:
  - job_name: jackdaw
    scrape_interval: 15s
    kubernetes_sd_configs:
      - role: pod
        selectors: [{ role: pod, label: app.kubernetes.io/name=jackdaw }]
    relabel_configs:
      - { source_labels: [__meta_kubernetes_pod_container_port_name], regex: admin, action: keep }
      - { source_labels: [__meta_kubernetes_namespace], target_label: namespace }
      - { source_labels: [__meta_kubernetes_pod_name], target_label: pod }
