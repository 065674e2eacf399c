suite: Services
templates:
  - templates/service.yaml
  - templates/service-grpc.yaml
  - templates/service-headless.yaml
  - templates/service-primary.yaml
release:
  name: jackdaw
tests:
  - it: has a port for each protocol, and only ready pods
    template: templates/service.yaml
    set:
      service.port: 80
    asserts:
      - equal:
          path: spec.ports
          value:
            - { name: http, port: 80, targetPort: http }
            - { name: resp, port: 6379, targetPort: resp, appProtocol: tcp }
            - { name: resp-cluster, port: 6380, targetPort: resp-cluster, appProtocol: tcp }
            - { name: text, port: 31337, targetPort: text, appProtocol: tcp }
      - notExists:
          path: spec.publishNotReadyAddresses
  - it: tells a mesh that the member ports are plain TCP
    template: templates/service-headless.yaml
    asserts:
      - equal: { path: 'spec.ports[?(@.name=="gossip")].appProtocol', value: tcp }
      - equal: { path: 'spec.ports[?(@.name=="peers")].appProtocol', value: tcp }
  - it: accepts the settings of a load balancer
    template: templates/service.yaml
    set:
      service.type: LoadBalancer
      service.externalTrafficPolicy: Local
      service.loadBalancerClass: example.com/internal
      service.loadBalancerSourceRanges: [10.0.0.0/8]
    asserts:
      - equal: { path: spec.externalTrafficPolicy, value: Local }
      - equal: { path: spec.loadBalancerClass, value: example.com/internal }
      - equal: { path: spec.loadBalancerSourceRanges, value: [10.0.0.0/8] }
  - it: can keep clients in their zone
    templates: [templates/service.yaml, templates/service-grpc.yaml]
    values: [../ci/read-heavy-values.yaml]
    asserts:
      - equal: { path: spec.trafficDistribution, value: PreferClose }
  - it: declares HTTP/2 for gRPC, for Gateways and for Traefik
    template: templates/service-grpc.yaml
    asserts:
      - equal: { path: "spec.ports[0].appProtocol", value: kubernetes.io/h2c }
      - equal: { path: 'metadata.annotations["traefik.ingress.kubernetes.io/service.serversscheme"]', value: h2c }
      - notExists: { path: spec.clusterIP }
  - it: can be headless for gRPC, with the port of the pods
    template: templates/service-grpc.yaml
    set:
      grpcService.headless: true
      grpcService.port: 80
    asserts:
      - equal: { path: spec.clusterIP, value: None }
      - equal: { path: "spec.ports[0].port", value: 50051 }
  - it: selects the label that members remove from dead pods, but not between members
    set:
      service.removeDeadPods: true
    asserts:
      - template: templates/service.yaml
        equal: { path: 'spec.selector["jackdaw/in-service"]', value: "true" }
      - template: templates/service-grpc.yaml
        equal: { path: 'spec.selector["jackdaw/in-service"]', value: "true" }
      - template: templates/service-headless.yaml
        notExists: { path: 'spec.selector["jackdaw/in-service"]' }
  - it: selects both labels in the Service of the primary, and only one in the others
    set:
      primaryService.enabled: true
      options.unshardedDatabases: all
    asserts:
      - template: templates/service-primary.yaml
        isSubset:
          path: spec.selector
          content: { jackdaw/in-service: "true", jackdaw/in-primary-service: "true" }
      - template: templates/service.yaml
        notExists: { path: 'spec.selector["jackdaw/in-primary-service"]' }
  - it: lets members find each other before they are ready
    template: templates/service-headless.yaml
    asserts:
      - equal: { path: spec.clusterIP, value: None }
      - equal: { path: spec.publishNotReadyAddresses, value: true }
  - it: selects only pods of its own release
    templates: [templates/service.yaml, templates/service-grpc.yaml, templates/service-headless.yaml]
    release:
      name: other-jackdaw
    asserts:
      - equal:
          path: spec.selector
          value:
            app.kubernetes.io/name: jackdaw
            app.kubernetes.io/instance: other-jackdaw
