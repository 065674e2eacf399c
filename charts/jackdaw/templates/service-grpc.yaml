{{- if .Values.protocols.grpc }}
# gRPC has its own Service, because some proxies use HTTP/2 without TLS either for all ports of a
# Service or for none.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "jackdaw.fullname" . }}-grpc
  {{- include "jackdaw.metadata" (dict "root" . "annotations" .Values.grpcService.annotations) | nindent 2 }}
spec:
  type: {{ .Values.grpcService.type }}
  {{- if .Values.grpcService.headless }}
  clusterIP: None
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
    - name: grpc
      port: {{ ternary 50051 .Values.grpcService.port .Values.grpcService.headless }}
      targetPort: grpc
      appProtocol: {{ include "jackdaw.requiresTls" (dict "root" . "option" "grpcTls") | empty | ternary "kubernetes.io/h2c" "https" }}
{{- end }}
