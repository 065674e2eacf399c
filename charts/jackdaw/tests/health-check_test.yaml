suite: health checks of cloud load balancers
templates:
  - templates/health-check.yaml
  - templates/ingress.yaml
  - templates/service.yaml
release:
  name: jackdaw
set:
  ingress.enabled: true
tests:
  - it: adds nothing for another class, even on GKE
    capabilities: { apiVersions: [cloud.google.com/v1/BackendConfig] }
    set: { ingress.className: traefik }
    asserts:
      - &noObject { hasDocuments: { count: 0 }, template: templates/health-check.yaml }
      - &plainService { notExists: { path: metadata.annotations }, template: templates/service.yaml }
      - { notExists: { path: metadata.annotations }, template: templates/ingress.yaml }
  - it: adds nothing without an Ingress
    set: { ingress.enabled: false, ingress.className: gce }
    asserts: [*noObject, *plainService]
  - it: gives the Service a BackendConfig for the default class of GKE
    capabilities: { apiVersions: [cloud.google.com/v1/BackendConfig] }
    set: { service.annotations: { team: shop } }
    asserts:
      - equal: { path: spec, value: { healthCheck: { type: HTTP, requestPath: /ready }, connectionDraining: { drainingTimeoutSec: 30 } } }
        template: templates/health-check.yaml
      - equal: { path: metadata.annotations, value: { team: shop, cloud.google.com/backend-config: '{"default":"jackdaw"}' } }
        template: templates/service.yaml
  - it: reads the class from the annotation, and checks with TLS if the port requires it
    set: { ingress.annotations: { kubernetes.io/ingress.class: gce-internal }, tls.existingSecret: tls }
    asserts:
      - { equal: { path: spec.healthCheck.type, value: HTTPS }, template: templates/health-check.yaml }
  - it: keeps the BackendConfig of the user
    set: { ingress.className: gce, service.annotations: { beta.cloud.google.com/backend-config: mine } }
    asserts: [*noObject]
  - it: sets the path for AWS
    set: { ingress.className: alb }
    asserts:
      - equal: { path: metadata.annotations, value: { alb.ingress.kubernetes.io/healthcheck-path: /ready } }
        template: templates/service.yaml
  - it: keeps the user's path for AWS
    set: { ingress.className: alb, ingress.annotations: { alb.ingress.kubernetes.io/healthcheck-path: /live } }
    asserts: [*plainService]
  - it: sets the path and the port for Application Gateway
    set: { ingress.className: azure-application-gateway }
    asserts:
      - equal:
          path: metadata.annotations
          value: { appgw.ingress.kubernetes.io/health-probe-path: /ready, appgw.ingress.kubernetes.io/health-probe-port: "8080" }
        template: templates/ingress.yaml
  - it: adds no port to the user's path for Application Gateway
    set: { ingress.className: azure-application-gateway, commonAnnotations: { appgw.ingress.kubernetes.io/health-probe-path: /readyz } }
    asserts:
      - equal: { path: metadata.annotations, value: { appgw.ingress.kubernetes.io/health-probe-path: /readyz } }
        template: templates/ingress.yaml
  - it: creates a policy for Application Gateway for Containers
    set: { ingress.className: azure-alb-external }
    asserts:
      - { equal: { path: spec.default.http.path, value: /ready }, template: templates/health-check.yaml }
  - it: keeps the policy of the user
    set: { ingress.className: azure-alb-external, extraObjects: ["kind: HealthCheckPolicy"] }
    asserts: [*noObject]
