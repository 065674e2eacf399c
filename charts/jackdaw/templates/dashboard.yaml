{{- if .Values.metrics.dashboard.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "jackdaw.fullname" . }}-dashboard
  {{- include "jackdaw.metadata" (dict "root" . "labels" .Values.metrics.dashboard.labels "annotations" .Values.metrics.dashboard.annotations) | nindent 2 }}
data:
  {{- (.Files.Glob "dashboards/*.json").AsConfig | nindent 2 }}
{{- end }}
