{{- if not .Values.serviceAccount.name }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "jackdaw.fullname" . }}
  {{- include "jackdaw.metadata" (dict "root" . "annotations" .Values.serviceAccount.annotations) | nindent 2 }}
# The StatefulSet mounts the token itself. Other pods with this account do not get one by default.
automountServiceAccountToken: false
{{- end }}
