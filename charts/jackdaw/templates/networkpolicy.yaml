{{- if .Values.networkPolicy.enabled }}
{{- $members := list (dict "podSelector" (dict "matchLabels" (include "jackdaw.selectorLabels" . | fromYaml))) }}
{{- $tests := list (dict "podSelector" (dict "matchLabels" (include "jackdaw.testLabels" . | fromYaml))) }}
{{- $backups := list (dict "podSelector" (dict "matchLabels" (include "jackdaw.backupLabels" . | fromYaml))) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "jackdaw.fullname" . }}
  {{- include "jackdaw.metadata" (dict "root" .) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "jackdaw.selectorLabels" . | nindent 6 }}
  policyTypes:
    - Ingress
    {{- if .Values.networkPolicy.egress.enabled }}
    - Egress
    {{- end }}
  ingress:
    # Clients.
    - ports:
        {{- if .Values.protocols.http }}
        - port: 8080
        {{- end }}
        {{- if .Values.protocols.resp }}
        - port: 6379
        {{- end }}
        {{- if .Values.protocols.cluster }}
        - port: 6380
        {{- end }}
        {{- if .Values.protocols.text }}
        - port: 31337
        {{- end }}
        {{- if .Values.protocols.grpc }}
        - port: 50051
        {{- end }}
      {{- with .Values.networkPolicy.clients }}
      from:
        {{- concat . $tests (ternary $backups list $.Values.backup.enabled) | toYaml | nindent 8 }}
      {{- end }}
    # Gossip and replication between members.
    - ports:
        - port: 7946
        - port: 7946
          protocol: UDP
        - port: 7947
      from:
        {{- toYaml $members | nindent 8 }}
    # Metrics and health.
    - ports:
        - port: 9090
      {{- with .Values.networkPolicy.monitoring }}
      from:
        {{- concat . $tests | toYaml | nindent 8 }}
      {{- end }}
    {{- with .Values.networkPolicy.extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .Values.networkPolicy.egress }}
  {{- if .enabled }}
  egress:
    # Gossip and replication between members.
    - ports:
        - port: 7946
        - port: 7946
          protocol: UDP
        - port: 7947
      to:
        {{- toYaml $members | nindent 8 }}
    # DNS.
    - ports:
        - port: 53
        - port: 53
          protocol: UDP
    {{- if include "jackdaw.usesApi" $ }}
    {{- include "jackdaw.apiEgress" $ | nindent 4 }}
    {{- end }}
    {{- with .extra }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
  {{- end }}
{{- end }}
