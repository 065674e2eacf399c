suite: values that contradict each other
templates:
  - templates/statefulset.yaml
release:
  name: jackdaw
tests:
  - it: rejects a target that the CPU limit does not let a pod exceed
    set:
      autoscaling.enabled: true
      resources.limits.cpu: 500m
    asserts:
      - failedTemplate:
          errorMessage: "resources.limits.cpu is 500m, so no pod can exceed the autoscaler's target of 700m: lower autoscaling.targetCPU"
  - it: rejects evictable databases in a cache
    set:
      options.evictableDatabases: 0
    asserts:
      - failedTemplate:
          errorPattern: 'options.evictableDatabases is set, but .*: use the store profile'
  - it: rejects a ServiceMonitor together with a PodMonitor
    set:
      metrics.serviceMonitor.enabled: true
      metrics.podMonitor.enabled: true
    asserts:
      - failedTemplate:
          errorMessage: 'metrics.serviceMonitor and metrics.podMonitor are both enabled, so each pod would be scraped twice: enable one of them'
  - it: rejects an HTTPRoute without a Gateway
    set:
      httpRoute.enabled: true
    asserts:
      - failedTemplate:
          errorMessage: 'httpRoute.enabled is true, but httpRoute.parentRefs is empty: set the parent Gateway'
  - it: rejects a GRPCRoute without a Gateway
    set:
      grpcRoute.enabled: true
    asserts:
      - failedTemplate:
          errorMessage: 'grpcRoute.enabled is true, but grpcRoute.parentRefs is empty: set the parent Gateway'
  - it: rejects the same host name for HTTP and gRPC
    set:
      ingress.enabled: true
      ingress.host: a.example.com
      ingress.grpcHost: a.example.com
    asserts:
      - failedTemplate:
          errorMessage: 'ingress.host and ingress.grpcHost are both a.example.com, but HTTP and gRPC need different host names'
  - it: rejects replicas, which could mean pods or copies
    set:
      replicas: 5
    asserts:
      - failedTemplate:
          errorMessage: 'replicas is not a value of this chart: set replicaCount for the number of pods, or copies for the number of pods that store each entry'
  - it: rejects an acknowledgement by replicas that do not exist
    set:
      copies: 1
      options.ack: replica
    asserts:
      - failedTemplate: { errorPattern: '^options.ack is replica, but an entry has no replica' }
  - it: rejects two kinds of login
    set:
      auth: { password: secret, usersSecret: users }
    asserts:
      - failedTemplate: { errorPattern: '^auth.password and auth.usersSecret are set' }
  - it: rejects the password of another chart, which would leave the cache open
    set:
      global.redis.password: secret
    asserts:
      - failedTemplate: { errorPattern: '^global.redis.password is set' }
  - it: rejects enabled=false in a parent chart without a condition
    set:
      enabled: false
    asserts:
      - failedTemplate: { errorPattern: 'add `condition: jackdaw.enabled`' }
  - it: rejects a pod label that the selectors use
    set:
      podLabels: { app.kubernetes.io/name: other }
    asserts:
      - failedTemplate:
          errorMessage: 'podLabels has app.kubernetes.io/name, which selects the pods: choose another label'
  - it: rejects an updatePartition that updates no pod
    set:
      updatePartition: 3
    asserts:
      - failedTemplate:
          errorMessage: 'updatePartition is 3, but there may be only 3 pods, numbered from 0, so none would be updated'
  - it: rejects an updatePartition that updates no pod with minReplicas
    set:
      updatePartition: 8
      autoscaling.enabled: true
    asserts:
      - failedTemplate:
          errorMessage: 'updatePartition is 8, but there may be only 3 pods, numbered from 0, so none would be updated'
  - it: rejects an unknown name in the list of disabled alerts
    set:
      metrics.prometheusRule.disabled: [JackdawHitRatio]
    asserts:
      - failedTemplate:
          errorPattern: 'metrics.prometheusRule.disabled contains JackdawHitRatio, but there is no such alert: the alerts are JackdawAbsent, JackdawMemberMissing'
