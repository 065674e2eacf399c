suite: Ingress and routes
templates:
  - templates/ingress.yaml
  - templates/httproute.yaml
  - templates/grpcroute.yaml
release:
  name: jackdaw
tests:
  - it: publishes nothing by default
    asserts:
      - hasDocuments: { count: 0 }
  - it: creates an Ingress for all hosts
    set:
      ingress.enabled: true
    asserts:
      - containsDocument: { kind: Ingress, apiVersion: networking.k8s.io/v1 }
        template: templates/ingress.yaml
      - notExists: { path: "spec.rules[0].host" }
        template: templates/ingress.yaml
      - hasDocuments: { count: 0 }
        template: templates/httproute.yaml
      - hasDocuments: { count: 0 }
        template: templates/grpcroute.yaml
  - it: routes a separate host to gRPC
    template: templates/ingress.yaml
    set:
      ingress.enabled: true
      ingress.host: cache.example.com
      ingress.grpcHost: grpc.example.com
      ingress.className: traefik
      ingress.tls: [{ hosts: [cache.example.com], secretName: cache-tls }]
    asserts:
      - equal: { path: spec.ingressClassName, value: traefik }
      - equal: { path: "spec.tls[0].secretName", value: cache-tls }
      - equal: { path: "spec.rules[0].host", value: cache.example.com }
      - equal: { path: "spec.rules[1].host", value: grpc.example.com }
      - equal: { path: "spec.rules[1].http.paths[0].backend.service", value: { name: jackdaw-grpc, port: { name: grpc } } }
  - it: creates routes to the ports of the Services, with the defaults that the API server would add
    set:
      service.port: 80
      grpcService.port: 81
      httpRoute: { enabled: true, parentRefs: [{ name: public }], hostnames: [cache.example.com] }
      grpcRoute: { enabled: true, parentRefs: [{ name: mesh, kind: Service, group: "" }] }
    asserts:
      - equal: { path: spec.parentRefs, value: [{ name: mesh, kind: Service, group: "" }] }
        template: templates/grpcroute.yaml
      - equal: { path: spec.parentRefs, value: [{ name: public, kind: Gateway, group: gateway.networking.k8s.io }] }
        template: templates/httproute.yaml
      - equal: { path: spec.hostnames, value: [cache.example.com] }
        template: templates/httproute.yaml
      - equal:
          path: spec.rules
          value:
            - { matches: &all [{ path: { type: PathPrefix, value: / } }], backendRefs: &http [{ group: "", kind: Service, name: jackdaw, port: 80, weight: 1 }], timeouts: { request: 10m } }
            - { matches: [{ path: { type: Exact, value: /watch } }], backendRefs: *http, timeouts: { request: 0s } }
        template: templates/httproute.yaml
      - equal: { path: spec.rules, value: [{ backendRefs: [{ group: "", kind: Service, name: jackdaw-grpc, port: 81, weight: 1 }] }] }
        template: templates/grpcroute.yaml
  - it: can leave out the time limits
    template: templates/httproute.yaml
    set:
      httpRoute: { enabled: true, parentRefs: [{ name: public }], timeout: "" }
    asserts:
      - equal: { path: spec.rules, value: [{ matches: *all, backendRefs: [{ group: "", kind: Service, name: jackdaw, port: 8080, weight: 1 }] }] }
