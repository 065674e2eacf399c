{{- /*
A hook, so that the key is not part of a revision: `helm rollback` would restore an old key. Hooks are
not deleted with the release either, and the pods of the next installation can still have the key.
*/}}
{{- $secret := include "jackdaw.memberSecret" . | fromYaml }}
{{- if $secret.isOwn }}
{{- if and (include "jackdaw.readsCluster" .) (not (lookup "v1" "Secret" .Release.Namespace $secret.name)) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret.name }}
  {{- include "jackdaw.metadata" (dict "root" . "annotations" (dict "helm.sh/hook" "pre-install,pre-upgrade")) | nindent 2 }}
data:
  keys: {{ randBytes 32 | b64enc }}
{{- end }}
{{- end }}
