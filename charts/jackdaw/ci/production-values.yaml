# For production: three copies in different zones, five to seven pods depending on the load, a
# password, and a network policy.
copies: 3
auth:
  enabled: true
maxMemoryBytes: 256MiB
options:
  evictionPolicy: allkeys-lfu
  maxClients: 5000
  idleTimeoutMs: 600000
autoscaling:
  enabled: true
  minReplicas: 5
  maxReplicas: 7
zoneLabel: topology.kubernetes.io/zone
topologySpread:
  zones: true
networkPolicy:
  enabled: true
  egress:
    enabled: true
service:
  removeDeadPods: true
grpcService:
  headless: true
ingress:
  enabled: true
  host: cache.example.com
  grpcHost: grpc.cache.example.com
stop:
  preStopSeconds: 10
podLabels:
  team: platform
extraEnv:
  - name: TZ
    value: UTC
