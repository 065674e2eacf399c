# Values for production that follow the checklist in docs/operating/security.md. They work with each
# profile, and with Helm, Argo CD and Flux. The cluster needs cert-manager and the Prometheus
# Operator. Replace the image, the issuer, the namespaces and the URL, and create the secret:
#
#   kubectl create secret generic jackdaw-users -n caches --from-file=users.acl
#
# docs/guides/users.md shows a users.acl with a user for each application, and the user `ops`.
profile: cache
image:
  repository: registry.example.com/jackdaw
  tag: 0.9.0
resources:
  limits:
    memory: 2Gi
# Needs a node for each pod. After a drain, uncordon the node before you drain the next one.
topologySpread:
  whenUnsatisfiable: DoNotSchedule
auth:
  usersSecret: jackdaw-users
  cliUser: ops
tls:
  certManager:
    enabled: true
    issuerRef: { name: internal-ca, kind: ClusterIssuer }
protocols:
  text: false
  grpc: false
service:
  removeDeadPods: true
networkPolicy:
  enabled: true
  clients:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: shop } }
  monitoring:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
metrics:
  serviceMonitor:
    enabled: true
  prometheusRule:
    enabled: true
    runbookBaseUrl: https://git.example.com/jackdaw/docs/operating/runbooks
extraObjects:
  - |
    apiVersion: monitoring.coreos.com/v1
    kind: PrometheusRule
    metadata:
      name: {{ include "jackdaw.fullname" . }}-access
      namespace: {{ quote .Release.Namespace }}
    spec:
      groups:
        - name: access
          rules:
            - alert: JackdawLoginsFailing
              expr: sum(increase(jackdaw_logins_total{namespace="{{ .Release.Namespace }}",result="failed"}[10m])) > 10
            - alert: JackdawRequestsDenied
              expr: sum(increase(jackdaw_denied_total{namespace="{{ .Release.Namespace }}"}[10m])) > 10
