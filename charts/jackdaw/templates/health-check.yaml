{{- $kind := (include "jackdaw.healthCheck" . | fromYaml).kind | default "" }}
{{- if eq $kind "BackendConfig" }}
apiVersion: cloud.google.com/v1
kind: BackendConfig
metadata:
  name: {{ include "jackdaw.fullname" . }}
  {{- include "jackdaw.metadata" (dict "root" .) | nindent 2 }}
spec:
  healthCheck:
    type: {{ include "jackdaw.requiresTls" (dict "root" . "option" "httpTls") | empty | ternary "HTTP" "HTTPS" }}
    requestPath: /ready
  # By default, the load balancer does not wait for the requests at a pod that it removes.
  connectionDraining:
    drainingTimeoutSec: 30
{{- else if eq $kind "HealthCheckPolicy" }}
apiVersion: alb.networking.azure.io/v1
kind: HealthCheckPolicy
metadata:
  name: {{ include "jackdaw.fullname" . }}
  {{- include "jackdaw.metadata" (dict "root" .) | nindent 2 }}
spec:
  targetRef:
    group: ""
    kind: Service
    name: {{ include "jackdaw.fullname" . }}
    namespace: {{ quote .Release.Namespace }}
  default:
    http:
      path: /ready
{{- end }}
