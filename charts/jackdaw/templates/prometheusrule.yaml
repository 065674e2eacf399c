{{- if .Values.metrics.prometheusRule.enabled }}
{{- $selector := printf "namespace=%q,pod=~%q" .Release.Namespace (printf "%s-[0-9]+" (include "jackdaw.fullname" .)) }}
{{- $alerts := .Files.Get "alerts.yaml" | replace "<selector>" $selector | replace "<backup>" (printf "namespace=%q,cronjob=%q" .Release.Namespace (include "jackdaw.backupName" .)) | replace "<wanted>" (include "jackdaw.wantedPods" .) }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "jackdaw.fullname" . }}
  {{- include "jackdaw.metadata" (dict "root" . "labels" .Values.metrics.prometheusRule.labels) | nindent 2 }}
spec:
  groups:
    - name: {{ include "jackdaw.fullname" . }}
      rules:
        {{- range fromYamlArray $alerts }}
        {{- $applies := or $.Values.backup.enabled (ne .alert "JackdawBackupFailing") }}
        {{- if and $applies (not (has .alert ($.Values.metrics.prometheusRule.disabled | default list))) }}
        {{- $alert := . }}
        {{- $_ := printf "%s/%s" (trimSuffix "/" $.Values.metrics.prometheusRule.runbookBaseUrl) .annotations.runbook_url | set .annotations "runbook_url" }}
        {{- with $.Values.metrics.prometheusRule.dashboardUrl }}
        {{- $_ := set $alert.annotations "dashboard_url" . }}
        {{- end }}
        - {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- end }}
{{- end }}
