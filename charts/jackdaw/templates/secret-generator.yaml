{{- /* See _secrets.tpl. */}}
{{- $missing := include "jackdaw.secretsToGenerate" . | fromYaml }}
{{- if and $missing .Values.rbac.create }}
{{- $name := printf "%s-secrets" (include "jackdaw.fullname" .) }}
{{- $selector := include "jackdaw.generatorLabels" . | fromYaml }}
{{- $metadata := include "jackdaw.metadata" (dict "root" . "labels" $selector) }}
{{- $resources := dict "requests" (dict "cpu" "10m" "memory" "32Mi") "limits" (dict "memory" "128Mi") }}
{{- /* A namespace that requires a CPU limit of the members requires one of this pod too. */}}
{{- with ((.Values.resources).limits).cpu }}{{ $_ := set $resources.limits "cpu" . }}{{ end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  {{- $metadata | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  {{- $metadata | nindent 2 }}
rules:
  # A secret can be made to contain the token of any account. So this account can read none.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  {{- if $missing.password }}
  # A deleted password is not generated again while pods use it.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  {{- $metadata | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
---
# Creates the missing secrets, and then sleeps without a token. It is not a Job, because Kubernetes
# refuses to apply a Job again with another image.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  {{- $metadata | nindent 2 }}
spec:
  revisionHistoryLimit: 0
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- /* A sidecar would open ports, and block the init container's requests. */}}
        {{- merge (dict "sidecar.istio.io/inject" "false") $selector (.Values.podLabels | default dict) (.Values.commonLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        linkerd.io/inject: disabled
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 1
      {{- with include "jackdaw.imagePullSecrets" . }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      securityContext:
        {{- include "jackdaw.podSecurityContext" . | nindent 8 }}
      {{- $container := dict "securityContext" .Values.securityContext "resources" $resources }}
      {{- with .Values.image.pullPolicy }}{{ $_ := set $container "imagePullPolicy" . }}{{ end }}
      initContainers:
        - name: create
          image: {{ include "jackdaw.image" . | quote }}
          {{- toYaml $container | nindent 10 }}
          terminationMessagePolicy: FallbackToLogsOnError
          command: [node, --input-type=module, --eval]
          args:
            - |
              {{- .Files.Get "create-secrets.mjs" | trim | nindent 14 }}
          env:
            - name: ACCOUNT
              value: /var/run/account
            - name: METADATA
              value: {{ include "jackdaw.generatedMetadata" . | quote }}
            {{- with get $missing "keys" }}
            - name: KEYS_SECRET
              value: {{ . }}
            {{- end }}
            {{- with $missing.password }}
            - name: PASSWORD_SECRET
              value: {{ . }}
            - name: MEMBER_SELECTOR
              value: app.kubernetes.io/name={{ include "jackdaw.name" $ }}
            {{- end }}
          volumeMounts:
            - name: account
              mountPath: /var/run/account
              readOnly: true
      containers:
        - name: idle
          image: {{ include "jackdaw.image" . | quote }}
          {{- toYaml $container | nindent 10 }}
          command: [sleep, infinity]
      volumes:
        - name: account
          projected:
            sources:
              - serviceAccountToken: { path: token, expirationSeconds: 600 }
              - configMap: { name: kube-root-ca.crt }
              - downwardAPI:
                  items:
                    - { path: namespace, fieldRef: { fieldPath: metadata.namespace } }
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with (.Values.affinity).nodeAffinity }}
      affinity:
        nodeAffinity:
          {{- toYaml . | nindent 10 }}
      {{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  {{- $metadata | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  policyTypes:
    - Ingress
  {{- if .Values.networkPolicy.egress.enabled }}
    - Egress
  egress:
    {{- include "jackdaw.apiEgress" . | nindent 4 }}
    {{- with .Values.networkPolicy.egress.extra }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
