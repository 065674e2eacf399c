{{- if .Values.primaryService.enabled }}
# For clients of databases that are not sharded. The label is only a hint: any pod answers.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "jackdaw.fullname" . }}-primary
  labels:
    {{- include "jackdaw.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "jackdaw.clientSelector" . | nindent 4 }}
    {{ include "jackdaw.primaryLabel" . }}: "true"
  ports:
    - name: http
      port: {{ .Values.service.port }}
      targetPort: http
    - name: resp
      port: {{ .Values.service.respPort }}
      targetPort: resp
    - name: text
      port: {{ .Values.service.textPort }}
      targetPort: text
{{- end }}
