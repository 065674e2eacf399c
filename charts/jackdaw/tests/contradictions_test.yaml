suite: values that contradict each other
templates:
  - templates/statefulset.yaml
release:
  name: jackdaw
tests:
  - it: rejects minReplicas above maxReplicas
    set:
      autoscaling.enabled: true
      autoscaling.minReplicas: 10
    asserts:
      - failedTemplate:
          errorMessage: 'autoscaling.minReplicas is 10, but must not be above autoscaling.maxReplicas, which is 9'
  - it: rejects a target in percent without a CPU request
    set:
      autoscaling: { enabled: true, targetCPUUtilizationPercentage: 70 }
      resources.requests.cpu: null
    asserts:
      - failedTemplate:
          errorMessage: 'autoscaling.targetCPUUtilizationPercentage is set, but resources.requests.cpu is not: use autoscaling.targetCPU'
  - it: rejects a target that the CPU limit does not let a pod exceed
    set:
      autoscaling.enabled: true
      resources.limits.cpu: 500m
    asserts:
      - failedTemplate:
          errorMessage: "resources.limits.cpu is 500m, so no pod can exceed the autoscaler's target of 700m: lower autoscaling.targetCPU"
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
          errorMessage: 'httpRoute.enabled is true, but httpRoute.parentRefs is empty: set the Gateway of the route'
  - it: rejects a GRPCRoute without a Gateway
    set:
      grpcRoute.enabled: true
    asserts:
      - failedTemplate:
          errorMessage: 'grpcRoute.enabled is true, but grpcRoute.parentRefs is empty: set the Gateway of the route'
  - it: rejects the same host name for HTTP and gRPC
    set:
      ingress.enabled: true
      ingress.host: a.example.com
      ingress.grpcHost: a.example.com
    asserts:
      - failedTemplate:
          errorMessage: 'ingress.host and ingress.grpcHost are both a.example.com, but HTTP and gRPC need different host names'
  - it: rejects the same port for two protocols
    set:
      service.textPort: 8080
    asserts:
      - failedTemplate:
          errorMessage: 'service.port and service.textPort are both 8080, but they must differ'
  - it: rejects a headless LoadBalancer
    set:
      grpcService.headless: true
      grpcService.type: LoadBalancer
    asserts:
      - failedTemplate:
          errorMessage: 'grpcService.headless is true, but grpcService.type is LoadBalancer: only a ClusterIP can be headless'
  - it: rejects a store that is larger than the memory limit
    set:
      maxMemoryBytes: 1GiB
    asserts:
      - failedTemplate:
          errorMessage: 'maxMemoryBytes is 1GiB, but resources.limits.memory is 768Mi, of which the server needs 140MiB without any entries: the kernel would kill a pod with a full store'
  - it: rejects a variable for an option with its own value
    set:
      extraEnv: [{ name: JACKDAW_REPLICAS, value: "2" }]
    asserts:
      - failedTemplate:
          errorMessage: 'extraEnv has JACKDAW_REPLICAS, but the chart has a value for it: set copies'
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
  - it: rejects two variables with the same name
    set:
      extraEnv: [{ name: TZ, value: UTC }, { name: TZ, value: CET }]
    asserts:
      - failedTemplate:
          errorMessage: 'extraEnv has TZ, which is already set: set it once, with the value of the chart if there is one'
  - it: rejects a variable for one of the options in `options`
    set:
      extraEnv: [{ name: JACKDAW_MAX_CLIENTS, value: "2" }]
    asserts:
      - failedTemplate:
          errorMessage: 'extraEnv has JACKDAW_MAX_CLIENTS, but the chart has a value for it: set options.maxClients'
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
          errorPattern: 'metrics.prometheusRule.disabled has JackdawHitRatio, but there is no such alert: the alerts are JackdawAbsent, JackdawMemberMissing'
  - it: rejects externalTrafficPolicy for a ClusterIP
    set:
      service.externalTrafficPolicy: Local
    asserts:
      - failedTemplate:
          errorMessage: 'service.externalTrafficPolicy is Local, but service.type is ClusterIP, which accepts no external traffic: use NodePort or LoadBalancer'
  - it: rejects loadBalancerClass for a NodePort
    set:
      service.type: NodePort
      service.loadBalancerClass: example.com/internal
    asserts:
      - failedTemplate:
          errorMessage: 'service.loadBalancerClass is example.com/internal, but service.type is NodePort: only a LoadBalancer has a class'
  - it: rejects loadBalancerSourceRanges for a ClusterIP
    set:
      service.loadBalancerSourceRanges: [10.0.0.0/8]
    asserts:
      - failedTemplate:
          errorMessage: 'service.loadBalancerSourceRanges has 10.0.0.0/8, but service.type is ClusterIP: use the type LoadBalancer or networkPolicy.clients'
