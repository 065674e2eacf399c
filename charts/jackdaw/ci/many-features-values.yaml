# Combines many values for tests. It is no recommendation.
copies: 3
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
protocols:
  text: false
commonAnnotations:
  owner: platform
workloadAnnotations:
  argocd.argoproj.io/sync-wave: "1"
readinessProbe:
  timeoutSeconds: 2
dnsConfig:
  options: [{ name: ndots, value: "3" }]
service:
  ipFamilyPolicy: PreferDualStack
  labels:
    tier: cache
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
