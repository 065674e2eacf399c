# For clients. It contains only ready pods.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "jackdaw.fullname" . }}
  labels:
    {{- include "jackdaw.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- with .Values.service.loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.service.trafficDistribution }}
  trafficDistribution: {{ . }}
  {{- end }}
  selector:
    {{- include "jackdaw.clientSelector" . | nindent 4 }}
  ports:
    - name: http
      port: {{ .Values.service.port }}
      targetPort: http
    - name: resp
      port: {{ .Values.service.respPort }}
      targetPort: resp
      appProtocol: tcp
    - name: resp-cluster
      port: {{ .Values.service.clusterPort }}
      targetPort: resp-cluster
      appProtocol: tcp
    - name: text
      port: {{ .Values.service.textPort }}
      targetPort: text
      appProtocol: tcp
