{{- if .Values.tls.certManager.enabled }}
{{- $name := include "jackdaw.fullname" . }}
{{- $namespace := .Release.Namespace }}
# The certificate for clients. cert-manager renews it, and the pods use the new one without a
# restart.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  {{- include "jackdaw.metadata" (dict "root" .) | nindent 2 }}
spec:
  secretName: {{ include "jackdaw.tlsSecret" . }}
  issuerRef:
    {{- toYaml .Values.tls.certManager.issuerRef | nindent 4 }}
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Always
  usages: [digital signature, server auth]
  dnsNames:
    {{- range list $name (printf "%s-grpc" $name) (ternary (printf "%s-primary" $name) "" (include "jackdaw.hasPrimaryService" . | eq "true")) | compact }}
    - {{ . }}
    - {{ . }}.{{ $namespace }}
    - {{ . }}.{{ $namespace }}.svc
    - {{ . }}.{{ $namespace }}.svc.cluster.local
    {{- end }}
    # Cluster clients are redirected to the names of the pods.
    - "*.{{ $name }}-headless.{{ $namespace }}.svc"
    {{- with .Values.tls.certManager.dnsNames }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
