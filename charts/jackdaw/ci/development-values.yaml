# One pod without replicas and with little memory: for a laptop or a preview environment.
replicaCount: 1
copies: 1
maxMemoryBytes: 48MiB
discovery: dns
resources:
  requests:
    memory: 256Mi
  limits:
    memory: 256Mi
