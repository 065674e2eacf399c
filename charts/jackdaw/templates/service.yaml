{{- if ne (include "jackdaw.protocols" .) "grpc" }}
{{- $annotations := merge (dict) (.Values.service.annotations | default dict) ((include "jackdaw.healthCheck" . | fromYaml).service | default dict) }}
# For clients. It contains only ready pods.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "jackdaw.fullname" . }}
  {{- include "jackdaw.metadata" (dict "root" . "labels" .Values.service.labels "annotations" $annotations) | nindent 2 }}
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
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  selector:
    {{- include "jackdaw.clientSelector" . | nindent 4 }}
  ports:
    {{- if .Values.protocols.http }}
    - name: http
      port: {{ .Values.service.port }}
      targetPort: http
      {{- with .Values.service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
    {{- end }}
    {{- if .Values.protocols.resp }}
    - name: resp
      port: {{ .Values.service.respPort }}
      targetPort: resp
      {{- with .Values.service.respNodePort }}
      nodePort: {{ . }}
      {{- end }}
      appProtocol: tcp
    {{- end }}
    {{- if .Values.protocols.cluster }}
    - name: resp-cluster
      port: {{ .Values.service.clusterPort }}
      targetPort: resp-cluster
      appProtocol: tcp
    {{- end }}
    {{- if .Values.protocols.text }}
    - name: text
      port: {{ .Values.service.textPort }}
      targetPort: text
      appProtocol: tcp
    {{- end }}
{{- end }}
