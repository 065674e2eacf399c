# Runs for `helm test`: each pod must see all members, and an entry written to one pod must be
# readable on all others. It uses the image of the release.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "jackdaw.fullname" . }}-test
  # Newer versions of Helm print the log. Do not use `helm test --logs`: some versions ask for the
  # log after the pod has been deleted, and then fail.
  {{- $hook := dict
    "helm.sh/hook" "test"
    "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded"
    "helm.sh/hook-output-log-policy" "hook-succeeded,hook-failed"
  }}
  {{- include "jackdaw.metadata" (dict "root" . "labels" (include "jackdaw.testLabels" . | fromYaml) "annotations" $hook) | nindent 2 }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  activeDeadlineSeconds: 120
  {{- with include "jackdaw.imagePullSecrets" . }}
  {{- . | nindent 2 }}
  {{- end }}
  securityContext:
    {{- include "jackdaw.podSecurityContext" . | nindent 4 }}
  containers:
    - name: test
      image: {{ include "jackdaw.image" . | quote }}
      {{- with .Values.image.pullPolicy }}
      imagePullPolicy: {{ . }}
      {{- end }}
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
      command: [node, --input-type=module, --eval]
      args:
        - |
          {{- .Files.Get "cluster-test.mjs" | nindent 10 }}
      env:
        - name: MEMBERS
          value: {{ include "jackdaw.fullname" . }}-headless.{{ .Release.Namespace }}.svc
        - name: PROTOCOLS
          value: {{ include "jackdaw.protocols" . }}
        - name: CLI
          value: /app/jackdaw-cli.js
        {{- with include "jackdaw.passwordVariable" . }}
        {{- . | nindent 8 }}
        {{- end }}
        {{- if .Values.auth.usersSecret }}
        - name: LOGIN
          value: required
        {{- end }}
        {{- if include "jackdaw.tlsSecret" . }}
        # The test uses the addresses of the pods, and the certificate has only their names.
        - name: NODE_TLS_REJECT_UNAUTHORIZED
          value: "0"
        - name: HTTP_SCHEME
          value: {{ include "jackdaw.requiresTls" (dict "root" . "option" "httpTls") | empty | ternary "http" "https" }}
        - name: RESP_SCHEME
          value: {{ include "jackdaw.requiresTls" (dict "root" . "option" "respTls") | empty | ternary "" "rediss://" | quote }}
        - name: CLIENT_CERTIFICATES
          value: {{ .Values.tls.clients }}
        {{- end }}
      resources:
        requests:
          cpu: 10m
          memory: 64Mi
        limits:
          {{- /* A namespace that requires a CPU limit of the members requires one of this pod too. */}}
          {{- with ((.Values.resources).limits).cpu }}
          cpu: {{ quote . }}
          {{- end }}
          memory: 256Mi
  {{- with .Values.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
