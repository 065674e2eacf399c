{{/* The server's options as environment variables. extraEnv follows after them. */}}
{{- define "jackdaw.env" -}}
- name: JACKDAW_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: JACKDAW_POD_UID
  valueFrom:
    fieldRef:
      fieldPath: metadata.uid
- name: JACKDAW_ADVERTISE_HOST
  valueFrom:
    fieldRef:
      fieldPath: status.podIP
- name: JACKDAW_KUBERNETES_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
# Kustomize changes labels, but not variables. So the pod reads its own labels.
- name: POD_LABEL_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.labels['app.kubernetes.io/name']
- name: POD_LABEL_INSTANCE
  valueFrom:
    fieldRef:
      fieldPath: metadata.labels['app.kubernetes.io/instance']
- name: JACKDAW_CLUSTER_ID
  {{- if .Values.clusterId }}
  value: {{ quote .Values.clusterId }}
  {{- else if eq (include "jackdaw.fullname" .) .Release.Name }}
  {{- /* The same ID as below, but two overlays of deploy.yaml in one namespace get different ones. */}}
  value: $(JACKDAW_KUBERNETES_NAMESPACE).$(POD_LABEL_INSTANCE)
  {{- else }}
  value: $(JACKDAW_KUBERNETES_NAMESPACE).{{ include "jackdaw.fullname" . }}
  {{- end }}
- name: JACKDAW_DISCOVERY
  value: {{ .Values.discovery }}
{{- if eq .Values.discovery "kubernetes" }}
- name: JACKDAW_KUBERNETES_SELECTOR
  value: app.kubernetes.io/name=$(POD_LABEL_NAME),app.kubernetes.io/instance=$(POD_LABEL_INSTANCE)
{{- if or .Values.service.removeDeadPods (include "jackdaw.hasPrimaryService" .) }}
- name: JACKDAW_KUBERNETES_SERVICE_LABEL
  value: {{ include "jackdaw.serviceLabel" . }}
{{- end }}
{{- if include "jackdaw.hasPrimaryService" . }}
- name: JACKDAW_KUBERNETES_PRIMARY_LABEL
  value: {{ include "jackdaw.primaryLabel" . }}
{{- end }}
{{- else }}
- name: JACKDAW_DNS_NAME
  value: {{ include "jackdaw.fullname" . }}-headless.$(JACKDAW_KUBERNETES_NAMESPACE).svc
{{- end }}
{{- with .Values.zoneLabel }}
- name: JACKDAW_ZONE
  valueFrom:
    fieldRef:
      fieldPath: metadata.labels['{{ . }}']
{{- end }}
- name: JACKDAW_PROFILE
  value: {{ .Values.profile }}
- name: JACKDAW_PROTOCOLS
  value: {{ include "jackdaw.protocols" . }}
- name: JACKDAW_ALLOWED_HOSTS
  value: {{ include "jackdaw.allowedHosts" . | quote }}
{{- with .Values.maxMemoryBytes }}
- name: JACKDAW_MAX_MEMORY_BYTES
  value: {{ include "jackdaw.plain" . | quote }}
{{- end }}
- name: JACKDAW_DATA_DIR
  value: {{ include "jackdaw.hasVolumes" . | empty | ternary "" "/data" | quote }}
{{- if and (include "jackdaw.hasVolumes" .) .Values.persistence.sync }}
- name: JACKDAW_PERSIST_SYNC
  value: {{ .Values.persistence.sync | quote }}
{{- end }}
- name: JACKDAW_DRAIN_MS
  value: {{ add .Values.stop.drainMs (include "jackdaw.longerDrainMs" .) | quote }}
- name: JACKDAW_STOP_TIMEOUT_MS
  value: {{ add .Values.stop.timeoutMs (include "jackdaw.longerDrainMs" .) | quote }}
{{- with .Values.logLevel }}
- name: JACKDAW_LOG_LEVEL
  value: {{ . }}
{{- end }}
- name: JACKDAW_MEMBER_KEYS_FILE
  value: /etc/jackdaw/members/keys
- name: JACKDAW_MEMBER_VERIFY
  value: {{ .Values.members.verify | default "on" | quote }}
{{- with include "jackdaw.authSecret" . | fromYaml }}
- name: {{ .variable }}
  value: /etc/jackdaw/auth/{{ .file }}
{{- if eq .file "password" }}
- name: JACKDAW_OTHER_PASSWORD_FILE
  value: /etc/jackdaw/auth/other-password
{{- end }}
{{- end }}
{{- with .Values.auth.cliUser }}
- name: JACKDAW_CLI_USER
  value: {{ quote . }}
{{- end }}
{{- if include "jackdaw.podsCheckLockOut" . }}
- name: JACKDAW_KUBERNETES_PASSWORD_SECRET
  value: {{ (include "jackdaw.authSecret" . | fromYaml).name }}
# The update of a release without this password stops at its first pod, until auth.enabled is set.
# /dev/shm outlives a container, and unlike an emptyDir it does not block a drain.
- name: JACKDAW_LOCK_OUT_CHECK_FILE
  value: /dev/shm/jackdaw-lock-out-checked
{{- end }}
{{- if .Values.auth.localOnly }}
# Without a password, a pod serves only on the nodes of known local clusters. On other nodes, it
# exits until you run `kubectl create configmap jackdaw-open --from-literal=open=true`.
- name: JACKDAW_OPEN_NODES
  value: k3d-*,minikube,minikube-m*,kind-control-plane*,kind-worker*,kind-cluster-control-plane*,kind-cluster-worker*,docker-desktop,desktop-control-plane,desktop-worker*,orbstack,colima,lima-rancher-desktop
- name: JACKDAW_KUBERNETES_NODE
  valueFrom:
    fieldRef:
      fieldPath: spec.nodeName
- name: JACKDAW_OPEN_ANYWHERE
  valueFrom:
    configMapKeyRef:
      name: jackdaw-open
      key: open
      optional: true
{{- end }}
{{- if .Values.members.certificateSecret }}
- name: JACKDAW_MEMBER_CERTIFICATES
  value: /etc/jackdaw/member-certificates
{{- end }}
{{- if include "jackdaw.tlsSecret" . }}
- name: JACKDAW_TLS
  value: {{ .Values.tls.mode }}
- name: JACKDAW_TLS_CERT_FILE
  value: /etc/jackdaw/tls/tls.crt
- name: JACKDAW_TLS_KEY_FILE
  value: /etc/jackdaw/tls/tls.key
{{- if ne .Values.tls.clients "none" }}
- name: JACKDAW_TLS_CLIENTS
  value: {{ .Values.tls.clients }}
- name: JACKDAW_TLS_CA_FILE
  value: /etc/jackdaw/tls/ca.crt
{{- end }}
- name: JACKDAW_ADVERTISE_DOMAIN
  value: {{ include "jackdaw.fullname" . }}-headless.$(JACKDAW_KUBERNETES_NAMESPACE).svc
{{- if include "jackdaw.requiresTls" (dict "root" . "option" "respTls") }}
# For the command line in the pod.
- name: JACKDAW_ADDRESSES
  value: rediss://$(JACKDAW_NAME).$(JACKDAW_ADVERTISE_DOMAIN):6379
{{- end }}
{{- end }}
{{- with (.Values.tracing).endpoint }}
- name: OTEL_EXPORTER_OTLP_ENDPOINT
  value: {{ quote . }}
- name: OTEL_EXPORTER_OTLP_PROTOCOL
  value: {{ $.Values.tracing.protocol }}
{{- end }}
{{- range $name, $value := include "jackdaw.givenOptions" . | fromYaml }}
- name: JACKDAW_{{ snakecase $name | upper }}
  value: {{ include "jackdaw.plain" $value | quote }}
{{- end }}
{{- end -}}

{{/* The host names of this release, and those that the operator has added. */}}
{{- define "jackdaw.allowedHosts" -}}
{{- $name := include "jackdaw.fullname" . -}}
{{- $hosts := list -}}
{{- range list $name (and (include "jackdaw.hasPrimaryService" .) (printf "%s-primary" $name)) | compact -}}
{{- /* NAME.NAMESPACE is left out: with a namespace such as `shop`, it is a name in the public DNS. */ -}}
{{- $service := printf "%s.$(JACKDAW_KUBERNETES_NAMESPACE).svc" . -}}
{{- $hosts = concat $hosts (list . $service (printf "%s.cluster.local" $service)) -}}
{{- end -}}
{{- if .Values.ingress.enabled -}}{{- $hosts = append $hosts .Values.ingress.host -}}{{- end -}}
{{- if .Values.httpRoute.enabled -}}{{- $hosts = concat $hosts (.Values.httpRoute.hostnames | default list) -}}{{- end -}}
{{- concat $hosts (.Values.allowedHosts | default list) | compact | join "," -}}
{{- end -}}
