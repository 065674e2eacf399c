{{- include "jackdaw.validate" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "jackdaw.fullname" . }}
  {{- /* The next upgrade reads these annotations: see _helpers.tpl and _validate.tpl. */}}
  {{- $recorded := dict "jackdaw/unsharded-databases" (include "jackdaw.unshardedDatabases" .) }}
  {{- $replicas := include "jackdaw.replicas" . }}
  {{- if not $replicas }}
  {{- $_ := set $recorded "jackdaw/replicas" "left-out" }}
  {{- end }}
  {{- include "jackdaw.metadata" (dict "root" . "annotations" (merge $recorded (.Values.workloadAnnotations | default dict))) | nindent 2 }}
spec:
  {{- with $replicas }}
  replicas: {{ . }}
  {{- end }}
  # All pods start and stop at the same time when the release is installed or scaled. A rolling
  # update still replaces one pod at a time. This field cannot be changed later.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    {{- with int .Values.updatePartition }}
    rollingUpdate:
      partition: {{ . }}
    {{- end }}
  {{- if not (kindIs "invalid" .Values.minReadySeconds) }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  {{- end }}
  serviceName: {{ include "jackdaw.fullname" . }}-headless
  selector:
    matchLabels:
      {{- include "jackdaw.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "jackdaw.selectorLabels" . | nindent 8 }}
        {{ include "jackdaw.serviceLabel" . }}: "true"
        {{- if include "jackdaw.hasPrimaryService" . }}
        {{ include "jackdaw.primaryLabel" . }}: "true"
        {{- end }}
        {{- with merge (dict) (.Values.podLabels | default dict) (.Values.commonLabels | default dict) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- $annotations := include "jackdaw.meshAnnotations" . | fromYaml }}
      {{- with .Values.metrics }}
      {{- if and .annotations (not .serviceMonitor.enabled) (not .podMonitor.enabled) }}
      {{- $annotations = dict "prometheus.io/scrape" "true" "prometheus.io/port" "9090" "prometheus.io/path" "/metrics" | merge $annotations }}
      {{- end }}
      {{- end }}
      annotations:
        {{- mergeOverwrite $annotations (.Values.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ include "jackdaw.serviceAccountName" . }}
      automountServiceAccountToken: {{ include "jackdaw.usesApi" . | empty | not }}
      # Otherwise Kubernetes creates variables such as JACKDAW_PORT for Services, which look like
      # options.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ include "jackdaw.gracePeriodSeconds" . }}
      {{- with include "jackdaw.imagePullSecrets" . }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.runtimeClassName }}
      runtimeClassName: {{ . }}
      {{- end }}
      {{- with .Values.dnsConfig }}
      dnsConfig:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- include "jackdaw.podSecurityContext" . | nindent 8 }}
      topologySpreadConstraints:
        {{- range .Values.topologySpreadConstraints }}
        {{- $selector := dict "matchLabels" (include "jackdaw.selectorLabels" $ | fromYaml) }}
        - {{- set (deepCopy .) "labelSelector" (.labelSelector | default $selector) | toYaml | nindent 10 }}
        {{- else }}
        {{- $keys := list "kubernetes.io/hostname" }}
        {{- if .Values.topologySpread.zones }}
        {{- $keys = append $keys "topology.kubernetes.io/zone" }}
        {{- end }}
        {{- range $keys }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: {{ $.Values.topologySpread.whenUnsatisfiable }}
          {{- if and (eq . "kubernetes.io/hostname") (eq $.Values.topologySpread.whenUnsatisfiable "DoNotSchedule") (not (include "jackdaw.podsShareNode" $)) }}
          # At most one pod on each node, for any number of pods.
          minDomains: 100
          {{- end }}
          labelSelector:
            matchLabels:
              {{- include "jackdaw.selectorLabels" $ | nindent 14 }}
        {{- end }}
        {{- end }}
      {{- with .Values.extraInitContainers }}
      initContainers:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: jackdaw
          image: {{ include "jackdaw.image" . | quote }}
          {{- with .Values.image.pullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          {{- with .Values.extraArgs }}
          args:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          # `kubectl describe` then shows why the server has exited.
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          env:
            {{- include "jackdaw.env" . | nindent 12 }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            {{- if .Values.protocols.http }}
            - name: http
              containerPort: 8080
            {{- end }}
            {{- if .Values.protocols.resp }}
            - name: resp
              containerPort: 6379
            {{- end }}
            {{- if .Values.protocols.cluster }}
            - name: resp-cluster
              containerPort: 6380
            {{- end }}
            {{- if .Values.protocols.text }}
            - name: text
              containerPort: 31337
            {{- end }}
            {{- if .Values.protocols.grpc }}
            - name: grpc
              containerPort: 50051
            {{- end }}
            - name: gossip
              containerPort: 7946
            - name: gossip-udp
              containerPort: 7946
              protocol: UDP
            - name: peers
              containerPort: 7947
            - name: admin
              containerPort: 9090
          startupProbe:
            httpGet:
              path: /startupz
              port: admin
            {{- /* The ports open after the data was read from disk. */}}
            {{- $threshold := include "jackdaw.hasVolumes" . | empty | ternary 60 900 }}
            {{- merge (dict) .Values.startupProbe (dict "failureThreshold" $threshold) | toYaml | nindent 12 }}
          livenessProbe:
            httpGet:
              path: /livez
              port: admin
            {{- toYaml .Values.livenessProbe | nindent 12 }}
          readinessProbe:
            httpGet:
              path: /readyz
              port: admin
            {{- toYaml .Values.readinessProbe | nindent 12 }}
          {{- if ne (include "jackdaw.preStopSeconds" .) "0" }}
          lifecycle:
            preStop:
              sleep:
                seconds: {{ include "jackdaw.preStopSeconds" . }}
          {{- end }}
          resources:
            {{- include "jackdaw.resources" . | nindent 12 }}
          volumeMounts:
            {{- if include "jackdaw.hasVolumes" . }}
            - name: data
              mountPath: /data
            {{- end }}
            # Mounts the whole folder, because Kubernetes does not update files that are mounted
            # with subPath.
            - name: member-keys
              mountPath: /etc/jackdaw/members
              readOnly: true
            {{- with include "jackdaw.authSecret" . | fromYaml }}
            - name: {{ eq .file "password" | ternary "auth-passwords" "auth" }}
              mountPath: /etc/jackdaw/auth
              readOnly: true
            {{- end }}
            {{- if .Values.members.certificateSecret }}
            - name: member-certificates
              mountPath: /etc/jackdaw/member-certificates
              readOnly: true
            {{- end }}
            {{- if include "jackdaw.tlsSecret" . }}
            - name: tls
              mountPath: /etc/jackdaw/tls
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        {{- with include "jackdaw.memberSecret" . | fromYaml }}
        - name: member-keys
          secret:
            secretName: {{ .name }}
            defaultMode: 0440
            items:
              - key: {{ .key }}
                path: keys
        {{- end }}
        {{- with include "jackdaw.authSecret" . | fromYaml }}
        - name: auth
          secret:
            secretName: {{ .name }}
            defaultMode: 0440
            items:
              - key: {{ .key | quote }}
                path: {{ .file }}
        {{- if eq .file "password" }}
        # Only a projected volume can have a required and an optional key. The volume above tells
        # the lock-out checks which password a pod requires.
        - name: auth-passwords
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: {{ .name }}
                  items:
                    - key: {{ .key | quote }}
                      path: password
              - secret:
                  name: {{ .name }}
                  optional: true
                  items:
                    - key: other-password
                      path: other-password
        {{- end }}
        {{- end }}
        {{- with .Values.members.certificateSecret }}
        - name: member-certificates
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        {{- with include "jackdaw.tlsSecret" . }}
        - name: tls
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
  {{- with .Values.persistence }}
  {{- if include "jackdaw.hasVolumes" $ }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ .whenDeleted }}
    whenScaled: {{ .whenScaled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          {{- include "jackdaw.selectorLabels" $ | nindent 10 }}
        {{- with .annotations }}
        annotations:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes:
          - {{ .accessMode }}
        {{- with .storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .size }}
  {{- end }}
  {{- end }}
