suite: TLS for clients
templates:
  - templates/statefulset.yaml
  - templates/certificate.yaml
  - templates/service-grpc.yaml
release:
  name: jackdaw
  namespace: caches
set:
  members.existingSecret: keys
tests:
  - it: has no certificate by default
    asserts:
      - hasDocuments: { count: 0 }
        template: templates/certificate.yaml
      - notContains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_TLS }, any: true }
        template: templates/statefulset.yaml
  - it: mounts an existing secret, and keeps the probes on the plain port
    template: templates/statefulset.yaml
    set:
      tls.existingSecret: certificate
      tls.mode: allow
    asserts:
      - contains: { path: spec.template.spec.volumes, content: { name: tls, secret: { secretName: certificate, defaultMode: 288 } } }
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_TLS, value: allow } }
      - notContains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_TLS_CA_FILE }, any: true }
      - equal: { path: "spec.template.spec.containers[0].readinessProbe.httpGet", value: { path: /readyz, port: admin } }
  - it: asks clients for certificates of the CA in the secret
    template: templates/statefulset.yaml
    set:
      tls.existingSecret: certificate
      tls.clients: require
    asserts:
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_TLS_CLIENTS, value: require } }
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_TLS_CA_FILE, value: /etc/jackdaw/tls/ca.crt } }
  - it: creates a certificate with the names of the Services and pods
    template: templates/certificate.yaml
    set:
      tls.certManager: { enabled: true, issuerRef: { name: internal, kind: ClusterIssuer }, dnsNames: [cache.example.com] }
    asserts:
      - equal: { path: spec.issuerRef, value: { name: internal, kind: ClusterIssuer } }
      - equal:
          path: spec.dnsNames
          value:
            - jackdaw
            - jackdaw.caches
            - jackdaw.caches.svc
            - jackdaw.caches.svc.cluster.local
            - jackdaw-grpc
            - jackdaw-grpc.caches
            - jackdaw-grpc.caches.svc
            - jackdaw-grpc.caches.svc.cluster.local
            - "*.jackdaw-headless.caches.svc"
            - cache.example.com
  - it: tells proxies whether gRPC has TLS
    template: templates/service-grpc.yaml
    set:
      tls.existingSecret: certificate
    asserts:
      - equal: { path: "spec.ports[0].appProtocol", value: https }
  - it: leaves single ports without TLS
    set:
      tls.existingSecret: certificate
      options: { grpcTls: "off" }
    asserts:
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_GRPC_TLS, value: "off" } }
        template: templates/statefulset.yaml
      - equal: { path: "spec.ports[0].appProtocol", value: kubernetes.io/h2c }
        template: templates/service-grpc.yaml
  - it: rejects two certificates
    template: templates/statefulset.yaml
    set:
      tls.existingSecret: certificate
      tls.certManager.enabled: true
    asserts:
      - failedTemplate:
          errorMessage: 'tls.existingSecret is certificate, but tls.certManager.enabled is true: set only one of them'
