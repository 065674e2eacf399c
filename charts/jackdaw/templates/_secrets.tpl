{{/*
The member keys and the login of clients.

A generated secret is part of no revision and of no manifest, so no upgrade, rollback, apply or sync
can change it. A pod with an account of its own creates it (secret-generator.yaml). The members have
no permission for secrets: Kubernetes starts them when it can mount theirs.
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

{{/*
The names of the secrets that may be missing, under `keys` and `password`. If Helm cannot read the
cluster, these are all generated secrets.
*/}}
{{- define "jackdaw.secretsToGenerate" -}}
{{- $names := dict -}}
{{- range $template := list "jackdaw.memberSecret" "jackdaw.authSecret" -}}
{{- $secret := include $template $ | fromYaml -}}
{{- if and $secret.isGenerated (not (lookup "v1" "Secret" $.Release.Namespace $secret.name)) -}}
{{- $_ := set $names $secret.key $secret.name -}}
{{- end -}}
{{- end -}}
{{- toYaml $names -}}
{{- end -}}

{{/*
The labels and annotations of a generated secret, as JSON. Argo CD would prune a secret with the
instance label. The name of the release lets Helm adopt the secret if auth.password is set later.
*/}}
{{- define "jackdaw.generatedMetadata" -}}
{{- $labels := omit (include "jackdaw.labels" . | fromYaml) "app.kubernetes.io/instance" "app.kubernetes.io/version" "helm.sh/chart" -}}
{{- $annotations := omit (.Values.commonAnnotations | default dict) "helm.sh/resource-policy" -}}
{{- if include "jackdaw.readsCluster" . -}}
{{- $annotations = merge (dict "meta.helm.sh/release-name" .Release.Name "meta.helm.sh/release-namespace" .Release.Namespace) $annotations -}}
{{- end -}}
{{- dict "labels" $labels "annotations" $annotations | toJson -}}
{{- end -}}

{{/* Selects the pod that generates secrets. The name differs from that of the members. */}}
{{- define "jackdaw.generatorLabels" -}}
app.kubernetes.io/name: {{ include "jackdaw.name" . }}-secrets
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end -}}

{{/* Not empty if the pods check that a default password locks out no client, because Helm cannot. */}}
{{- define "jackdaw.podsCheckLockOut" -}}
{{- if and (include "jackdaw.authSecret" . | fromYaml).isDefault (not (include "jackdaw.readsCluster" .)) -}}true{{- end -}}
{{- end -}}

{{/* Not empty if the members use the Kubernetes API. */}}
{{- define "jackdaw.usesApi" -}}
{{- if or (eq .Values.discovery "kubernetes") (include "jackdaw.podsCheckLockOut" .) -}}true{{- end -}}
{{- end -}}

{{/* The egress rule for the API server. */}}
{{- define "jackdaw.apiEgress" -}}
# The API server. Some network plugins check the port of its Service, others the port of its
# endpoints.
- ports:
    - port: 443
    - port: 6443
  {{- with .Values.networkPolicy.egress.apiServer }}
  to:
    {{- toYaml . | nindent 4 }}
  {{- end }}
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
