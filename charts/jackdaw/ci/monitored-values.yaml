# For a Kubernetes cluster with the Gateway API and the Prometheus Operator. The namespace must have
# the secrets.
members:
  existingSecret: jackdaw-keys
auth:
  existingSecret: "{{ .Release.Name }}-login"
httpRoute:
  enabled: true
  parentRefs:
    - name: public
  hostnames: [cache.example.com]
grpcRoute:
  enabled: true
  parentRefs:
    - name: public
  hostnames: [grpc.cache.example.com]
backup:
  enabled: true
metrics:
  serviceMonitor:
    enabled: true
    relabelings: [{ targetLabel: team, replacement: platform }]
  prometheusRule:
    enabled: true
    labels:
      release: prometheus
  dashboard:
    enabled: true
