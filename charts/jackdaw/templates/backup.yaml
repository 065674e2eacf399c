{{- if .Values.backup.enabled }}
{{- $backup := .Values.backup }}
{{- $name := include "jackdaw.backupName" . }}
{{- $labels := include "jackdaw.labelsWith" (list . (include "jackdaw.backupLabels" . | fromYaml)) }}
{{- $tls := include "jackdaw.requiresTls" (dict "root" . "option" "respTls") }}
{{- if not $backup.existingClaim }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  {{- /* `helm uninstall` keeps the backups. */}}
  {{- include "jackdaw.metadata" (dict "root" . "annotations" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
spec:
  accessModes:
    - ReadWriteOnce
  {{- with $backup.storageClass }}
  storageClassName: {{ . }}
  {{- end }}
  resources:
    requests:
      storage: {{ $backup.size }}
---
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  {{- include "jackdaw.metadata" (dict "root" .) | nindent 2 }}
spec:
  schedule: {{ $backup.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata:
      labels:
        {{- $labels | nindent 8 }}
    spec:
      backoffLimit: 3
      template:
        {{- include "jackdaw.backupPod" . | nindent 8 }}
              args:
                - backup
                - /backups
                - --keep={{ int $backup.keep }}
                - --timeout=60s
                {{- if $backup.certificateSecret }}
                - --cert=/etc/jackdaw/client/tls.crt
                - --cert-key=/etc/jackdaw/client/tls.key
                {{- end }}
              env:
                - name: JACKDAW_ADDRESSES
                  value: {{ $tls | empty | ternary "" "rediss://" }}{{ include "jackdaw.fullname" . }}.{{ .Release.Namespace }}.svc:{{ .Values.service.respPort }}
                {{- if $tls }}
                - name: JACKDAW_TLS_CERT_FILE
                  value: /etc/jackdaw/tls/tls.crt
                {{- end }}
                {{- with $backup.user }}
                - name: JACKDAW_USER
                  value: {{ . | quote }}
                {{- end }}
                {{- with $backup.passwordSecret }}
                - name: JACKDAW_PASSWORD
                  valueFrom:
                    secretKeyRef:
                      name: {{ . }}
                      key: password
                {{- else }}
                {{- with include "jackdaw.passwordVariable" $ }}
                {{- . | nindent 16 }}
                {{- end }}
                {{- end }}
              volumeMounts:
                - name: backups
                  mountPath: /backups
                {{- if $tls }}
                - name: tls
                  mountPath: /etc/jackdaw/tls
                  readOnly: true
                {{- end }}
                {{- if $backup.certificateSecret }}
                - name: client
                  mountPath: /etc/jackdaw/client
                  readOnly: true
                {{- end }}
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: {{ $backup.existingClaim | default $name }}
            {{- if $tls }}
            - name: tls
              secret:
                secretName: {{ include "jackdaw.tlsSecret" . }}
                # The secret of a public certificate has no ca.crt.
                optional: true
                items:
                  - key: tls.crt
                    path: tls.crt
                  - key: ca.crt
                    path: ca.crt
            {{- end }}
            {{- with $backup.certificateSecret }}
            - name: client
              secret:
                secretName: {{ . }}
                defaultMode: 0440
            {{- end }}
{{- if not $backup.existingClaim }}
{{- $spec := include "jackdaw.bindingJob" . }}
---
# Most storage classes bind a claim only when a pod uses it. Without this job, `helm install --wait`
# would wait for the first backup. A job cannot be changed, so its name depends on its content.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-bind-{{ sha256sum $spec | trunc 5 }}
  {{- include "jackdaw.metadata" (dict "root" .) | nindent 2 }}
spec:
  {{- $spec | nindent 2 }}
{{- end }}
{{- end }}
