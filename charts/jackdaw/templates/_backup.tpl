{{/* The start of a pod template for the volume of the backups. It ends within its container. */}}
{{- define "jackdaw.backupPod" -}}
metadata:
  labels:
    {{- include "jackdaw.labelsWith" (list . (merge (include "jackdaw.backupLabels" . | fromYaml) (.Values.podLabels | default dict))) | nindent 4 }}
  {{- with .Values.podAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- with include "jackdaw.imagePullSecrets" . }}
  {{- . | nindent 2 }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  securityContext:
    {{- include "jackdaw.podSecurityContext" . | nindent 4 }}
  containers:
    - name: backup
      image: {{ include "jackdaw.image" . | quote }}
      {{- with .Values.image.pullPolicy }}
      imagePullPolicy: {{ . }}
      {{- end }}
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
      resources:
        {{- toYaml .Values.backup.resources | nindent 8 }}
      command: [jackdaw]
{{- end -}}

{{/* The spec of a job that only mounts the volume of the backups. */}}
{{- define "jackdaw.bindingJob" -}}
template:
  {{- include "jackdaw.backupPod" . | nindent 2 }}
        args: [--version]
        volumeMounts:
          - name: backups
            mountPath: /backups
    volumes:
      - name: backups
        persistentVolumeClaim:
          claimName: {{ include "jackdaw.backupName" . }}
{{- end -}}
