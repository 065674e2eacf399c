{{- if .Values.grpcRoute.enabled }}
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata:
  name: {{ include "jackdaw.fullname" . }}
  {{- include "jackdaw.metadata" (dict "root" . "annotations" .Values.grpcRoute.annotations) | nindent 2 }}
spec:
  parentRefs:
    {{- include "jackdaw.parentRefs" .Values.grpcRoute.parentRefs | nindent 4 }}
  {{- with .Values.grpcRoute.hostnames }}
  hostnames:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    - backendRefs:
        {{- $port := ternary 50051 .Values.grpcService.port .Values.grpcService.headless }}
        {{- include "jackdaw.backendRefs" (list (printf "%s-grpc" (include "jackdaw.fullname" .)) $port) | nindent 8 }}
{{- end }}
