{{- if and .Values.rbac.create (include "jackdaw.usesApi" .) }}
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "jackdaw.fullname" . }}
  {{- include "jackdaw.metadata" (dict "root" .) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "jackdaw.fullname" . }}
# Without a namespace, Kubernetes looks for the account in the namespace of the RoleBinding.
subjects:
  - kind: ServiceAccount
    name: {{ include "jackdaw.serviceAccountName" . }}
{{- end }}
