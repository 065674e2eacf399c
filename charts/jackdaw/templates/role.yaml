{{- if and .Values.rbac.create (include "jackdaw.usesApi" .) }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "jackdaw.fullname" . }}
  {{- include "jackdaw.metadata" (dict "root" .) | nindent 2 }}
rules:
  {{- if include "jackdaw.podsCheckLockOut" . }}
  # A new pod checks whether the earlier pods of a rolling update require the password.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  - apiGroups: [apps]
    resources: [statefulsets, controllerrevisions]
    verbs: [list]
  {{- end }}
  {{- if eq .Values.discovery "kubernetes" }}
  # Discovery reads the pods of the StatefulSet and their expected number.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch]
  {{- if include "jackdaw.hasVolumes" . }}
  # A store without data starts only if no absent pod has a volume.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list, watch]
  {{- end }}
  {{- if or .Values.service.removeDeadPods (include "jackdaw.hasPrimaryService" .) }}
  # For the labels that Services select. The list has every name that a pod of this release can have,
  # so that it also holds after `kubectl scale`.
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch]
    resourceNames:
      {{- range until 100 }}
      - {{ include "jackdaw.fullname" $ }}-{{ . }}
      {{- end }}
  {{- end }}
  {{- end }}
{{- end }}
