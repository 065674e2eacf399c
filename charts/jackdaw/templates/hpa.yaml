{{- if .Values.autoscaling.enabled }}
{{- with .Values.autoscaling }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ include "jackdaw.fullname" $ }}
  {{- include "jackdaw.metadata" (dict "root" $) | nindent 2 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: StatefulSet
    name: {{ include "jackdaw.fullname" $ }}
  minReplicas: {{ .minReplicas }}
  maxReplicas: {{ .maxReplicas }}
  metrics:
    # Without the CPU time of sidecars.
    - type: ContainerResource
      containerResource:
        name: cpu
        container: jackdaw
        target:
          type: AverageValue
          averageValue: {{ include "jackdaw.thousandths" $.Values.autoscaling.targetCPU }}m
    {{- with .metrics }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  # One pod at a time, because entries move with each step. The load must last for the whole window,
  # so the CPU time of copying does not cause the next step.
  behavior:
    scaleUp:
      stabilizationWindowSeconds: {{ .scaleUpSeconds }}
      policies:
        - type: Pods
          value: 1
          periodSeconds: {{ .scaleUpSeconds }}
    scaleDown:
      stabilizationWindowSeconds: {{ .scaleDownSeconds }}
      policies:
        - type: Pods
          value: 1
          periodSeconds: {{ max 1 (int .scaleDownSeconds) }}
{{- end }}
{{- end }}
