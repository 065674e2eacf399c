{{- $secret := include "jackdaw.authSecret" . | fromYaml }}
{{- if $secret.isOwn }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace $secret.name | default dict | dig "data" "password" "" | b64dec }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret.name }}
  {{- include "jackdaw.metadata" (dict "root" .) | nindent 2 }}
data:
  password: {{ coalesce .Values.auth.password $kept (randAlphaNum 32) | b64enc }}
{{- end }}
