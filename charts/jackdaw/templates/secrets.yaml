{{- /*
auth.password makes the secret a part of the release, which it outlives. It stays a part without that
value, because Helm would remove the password from it, and some versions could not roll back.
A generated secret lacks the annotation `keep`, and so never gets into a revision.
*/}}
{{- $auth := include "jackdaw.authSecret" . | fromYaml }}
{{- $kept := dict "helm.sh/resource-policy" "keep" }}
{{- $name := printf "%s-auth" (include "jackdaw.fullname" .) }}
{{- $password := .Values.auth.password }}
{{- with and (not $password) (eq $name ($auth.name | default "")) (lookup "v1" "Secret" .Release.Namespace $name) }}
{{- $annotations := .metadata.annotations | default dict }}
{{- if and (eq (get $annotations "meta.helm.sh/release-name") $.Release.Name) (hasKey $annotations "helm.sh/resource-policy") (not (hasKey $annotations "helm.sh/hook")) }}
{{- $password = dig "data" "password" "" . | b64dec }}
{{- end }}
{{- end }}
{{- with $password }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  {{- include "jackdaw.metadata" (dict "root" $ "annotations" $kept) | nindent 2 }}
{{- /* With `data`, Helm 4 would report a conflict with whoever has generated or patched the password. */}}
stringData:
  password: {{ toJson . }}
{{- end }}
