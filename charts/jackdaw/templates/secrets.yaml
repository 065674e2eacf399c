{{- /* See _secrets.tpl. All these secrets outlive the release, as its volumes do. */}}
{{- $auth := include "jackdaw.authSecret" . | fromYaml }}
{{- $kept := dict "helm.sh/resource-policy" "keep" }}
{{- if include "jackdaw.readsCluster" . }}
{{- range $secret := list (include "jackdaw.memberSecret" . | fromYaml) $auth }}
{{- if and $secret.isGenerated (not (lookup "v1" "Secret" $.Release.Namespace $secret.name)) }}
{{- /* The name of the release lets Helm adopt the secret if auth.password is set later. */}}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "meta.helm.sh/release-name" $.Release.Name "meta.helm.sh/release-namespace" $.Release.Namespace }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret.name }}
  {{- include "jackdaw.metadata" (dict "root" $ "annotations" $hook) | nindent 2 }}
data:
  {{ $secret.key }}: {{ eq $secret.key "keys" | ternary (randBytes 32) (randAlphaNum 32) | b64enc }}
{{- end }}
{{- end }}
{{- end }}
{{- /*
auth.password makes the secret a part of the release. It stays a part without that value, because
Helm would remove the password from it, and some versions could not roll back.
*/}}
{{- $name := printf "%s-auth" (include "jackdaw.fullname" .) }}
{{- $password := .Values.auth.password | b64enc }}
{{- with and (not $password) (eq $name ($auth.name | default "")) (lookup "v1" "Secret" .Release.Namespace $name) }}
{{- $annotations := .metadata.annotations | default dict }}
{{- if and (eq (get $annotations "meta.helm.sh/release-name") $.Release.Name) (not (hasKey $annotations "helm.sh/hook")) }}
{{- $password = dig "data" "password" "" . }}
{{- end }}
{{- end }}
{{- with $password }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  {{- include "jackdaw.metadata" (dict "root" $ "annotations" $kept) | nindent 2 }}
data:
  password: {{ . }}
{{- end }}
