# For sessions and job queues, in place of Redis with Sentinel: scripts can use any key, nothing is
# evicted, an acknowledged write survives a partition or the crash of a pod, and the entries survive
# a stop of all pods. All entries must fit into one pod. Run an odd number of pods.
copies: 3
auth:
  enabled: true
options:
  unshardedDatabases: all
  evictionPolicy: noeviction
  ack: replica
  partition: refuse
primaryService:
  enabled: true
persistence:
  enabled: true
