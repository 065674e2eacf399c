# For sessions and job queues, in place of Redis with Sentinel: nothing is evicted, an acknowledged
# write survives the crash of a pod, and the entries survive a stop of all pods.
auth:
  enabled: true
options:
  evictionPolicy: noeviction
  ack: replica
persistence:
  enabled: true
