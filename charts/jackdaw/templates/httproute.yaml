{{- if .Values.httpRoute.enabled }}
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ include "jackdaw.fullname" . }}
  {{- include "jackdaw.metadata" (dict "root" . "annotations" .Values.httpRoute.annotations) | nindent 2 }}
spec:
  parentRefs:
    {{- include "jackdaw.parentRefs" .Values.httpRoute.parentRefs | nindent 4 }}
  {{- with .Values.httpRoute.hostnames }}
  hostnames:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- $backends := include "jackdaw.backendRefs" (list (include "jackdaw.fullname" .) .Values.service.port) }}
  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /
      backendRefs:
        {{- $backends | nindent 8 }}
      {{- with .Values.httpRoute.timeout }}
      timeouts:
        request: {{ . }}
    # A watch ends only when its client leaves. 0s means no limit.
    - matches:
        - path:
            type: Exact
            value: /watch
      backendRefs:
        {{- $backends | nindent 8 }}
      timeouts:
        request: 0s
      {{- end }}
{{- end }}
