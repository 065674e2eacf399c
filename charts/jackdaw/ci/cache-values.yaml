# For the cache of an application: it evicts entries when it is full, and keeps nothing on disk. The
# password is in the secret NAME-auth.
auth:
  enabled: true
resources:
  limits:
    memory: 1Gi
