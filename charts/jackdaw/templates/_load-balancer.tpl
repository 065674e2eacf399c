{{/*
The parents of a route. This and the next template write the defaults of the Gateway API, because
Argo CD reports a field that the API server has added as a difference.
*/}}
{{- define "jackdaw.parentRefs" -}}
{{- $parents := list -}}
{{- range . -}}{{- $parents = dict "group" (dig "group" "gateway.networking.k8s.io" .) "kind" "Gateway" | merge (omit . "group") | append $parents -}}{{- end -}}
{{- toYaml $parents -}}
{{- end -}}

{{/* The backends of a rule. Arguments: the name and the port of a Service. */}}
{{- define "jackdaw.backendRefs" -}}
{{- dict "group" "" "kind" "Service" "name" (first .) "port" (last .) "weight" 1 | list | toYaml -}}
{{- end -}}

{{/*
The load balancers of clouds check `/` by default, which returns the whole cache, or 401. This says
what points the check at `/ready`: annotations for the `ingress` or the `service`, and the `kind` of
object in health-check.yaml. Empty for other ingress classes, and if the values configure the check.
*/}}
{{- define "jackdaw.healthCheck" -}}
{{- if .Values.ingress.enabled -}}
{{- $given := merge (dict) (.Values.ingress.annotations | default dict) (.Values.service.annotations | default dict) (.Values.commonAnnotations | default dict) -}}
{{- $names := keys $given | join " " -}}
{{- /* On GKE, an Ingress without a class belongs to Google's controller. */ -}}
{{- $default := .Capabilities.APIVersions.Has "cloud.google.com/v1/BackendConfig" | ternary "gce" "" -}}
{{- $class := get $given "kubernetes.io/ingress.class" | default .Values.ingress.className | default $default -}}
{{- if and (has $class (list "gce" "gce-internal")) (not (contains "cloud.google.com/backend-config" $names)) -}}
kind: BackendConfig
service:
  cloud.google.com/backend-config: {{ dict "default" (include "jackdaw.fullname" .) | toJson | quote }}
{{- else if and (eq $class "alb") (not (regexMatch "alb.ingress.kubernetes.io/healthcheck-(path|port)" $names)) -}}
# On the Ingress, the path would also apply to the Service for gRPC.
service:
  alb.ingress.kubernetes.io/healthcheck-path: /ready
{{- else if and (regexMatch "^azure[/-]application-gateway$" $class) (not (regexMatch "appgw.ingress.kubernetes.io/health-probe-(path|port)" $names)) -}}
# Without a port, the controller would take that of the readiness probe.
ingress:
  appgw.ingress.kubernetes.io/health-probe-path: /ready
  appgw.ingress.kubernetes.io/health-probe-port: "8080"
{{- else if and (eq $class "azure-alb-external") (not (contains "HealthCheckPolicy" (toJson .Values.extraObjects))) -}}
kind: HealthCheckPolicy
{{- end -}}
{{- end -}}
{{- end -}}
