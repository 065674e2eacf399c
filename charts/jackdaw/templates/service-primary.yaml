{{- if include "jackdaw.hasPrimaryService" . }}
# For clients of databases that are not sharded. The label is only a hint: any pod answers.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "jackdaw.fullname" . }}-primary
  {{- include "jackdaw.metadata" (dict "root" .) | nindent 2 }}
spec:
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  selector:
    {{- include "jackdaw.clientSelector" . | nindent 4 }}
    {{ include "jackdaw.primaryLabel" . }}: "true"
  ports:
    {{- if .Values.protocols.http }}
    - name: http
      port: {{ .Values.service.port }}
      targetPort: http
    {{- end }}
    {{- if .Values.protocols.resp }}
    - name: resp
      port: {{ .Values.service.respPort }}
      targetPort: resp
    {{- end }}
    {{- if .Values.protocols.text }}
    - name: text
      port: {{ .Values.service.textPort }}
      targetPort: text
    {{- end }}
{{- end }}
