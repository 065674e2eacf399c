{{/*
The member keys and the login of clients.

A generated secret is part of no revision and of no manifest, so no upgrade, rollback, apply or sync
can change it. If Helm can read the cluster, a hook creates it (secrets.yaml). Otherwise the first
pod does.
*/}}

{{/* The secret with the member keys: name, key, and isGenerated. */}}
{{- define "jackdaw.memberSecret" -}}
{{- $members := .Values.members -}}
{{- if $members.existingSecret -}}
{{- dict "name" (tpl $members.existingSecret .) "key" $members.secretKey | toYaml -}}
{{- else -}}
{{- dict "name" (printf "%s-members" (include "jackdaw.fullname" .)) "key" "keys" "isGenerated" true | toYaml -}}
{{- end -}}
{{- end -}}

{{/*
The secret with the login of clients: name, key, the file in the pod and the variable that names it,
and isGenerated. isDefault: no value has asked for the login. Empty without a login.
*/}}
{{- define "jackdaw.authSecret" -}}
{{- $password := dict "file" "password" "variable" "JACKDAW_PASSWORD_FILE" -}}
{{- $own := dict "name" (printf "%s-auth" (include "jackdaw.fullname" .)) "key" "password" | merge (dict) $password -}}
{{- with .Values.auth -}}
{{- if .usersSecret -}}
{{- dict "name" (tpl .usersSecret $) "key" .usersSecretKey "file" "users.acl" "variable" "JACKDAW_ACL_FILE" | toYaml -}}
{{- else if .existingSecret -}}
{{- dict "name" (tpl .existingSecret $) "key" .existingSecretPasswordKey | merge $password | toYaml -}}
{{- else if .password -}}
{{- toYaml $own -}}
{{- else if ne (toString .enabled) "false" -}}
{{- dict "isGenerated" true "isDefault" (not .enabled) | merge $own | toYaml -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The names of the secrets that the pods create, under `keys` and `password`. */}}
{{- define "jackdaw.secretsOfPods" -}}
{{- $names := dict -}}
{{- if not (include "jackdaw.readsCluster" .) -}}
{{- range $template := list "jackdaw.memberSecret" "jackdaw.authSecret" -}}
{{- $secret := include $template $ | fromYaml -}}
{{- if $secret.isGenerated -}}{{- $_ := set $names $secret.key $secret.name -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $names -}}
{{- end -}}

{{/* Not empty if the pods use the Kubernetes API. */}}
{{- define "jackdaw.usesApi" -}}
{{- if or (eq .Values.discovery "kubernetes") (include "jackdaw.secretsOfPods" . | fromYaml) -}}true{{- end -}}
{{- end -}}

{{/* The variable with the password for the command line. Empty without a login, and with users. */}}
{{- define "jackdaw.passwordVariable" -}}
{{- $secret := include "jackdaw.authSecret" . | fromYaml -}}
{{- if and $secret (not .Values.auth.usersSecret) -}}
- name: JACKDAW_PASSWORD
  valueFrom:
    secretKeyRef:
      name: {{ $secret.name }}
      key: {{ $secret.key | quote }}
{{- end -}}
{{- end -}}
