{{/* The name of the application. In a parent chart, `.Chart.Name` is the alias, so two aliases do not select each other's pods. */}}
{{- define "jackdaw.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{/* The name of all objects. At most 52 characters, because a label of the pods appends a hyphen and a hash of 10 characters. */}}
{{- define "jackdaw.fullname" -}}
{{- $name := default .Release.Name .Values.fullnameOverride -}}
{{- if and (not .Values.fullnameOverride) (not (contains (include "jackdaw.name" .) .Release.Name)) -}}
{{- $name = printf "%s-%s" .Release.Name (include "jackdaw.name" .) -}}
{{- end -}}
{{- include "jackdaw.shortened" (list $name 52) -}}
{{- end -}}

{{/* Arguments: a name and its maximum length. A longer name ends in a hash, so that different names stay different. */}}
{{- define "jackdaw.shortened" -}}
{{- $name := first . -}}
{{- if gt (len $name) (last .) -}}
{{- $name = printf "%s-%s" (trunc (sub (last .) 9 | int) $name | trimSuffix "-") (sha256sum $name | trunc 8) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* Not empty if Helm can read the Kubernetes cluster. `helm template` and Argo CD cannot. */}}
{{- define "jackdaw.readsCluster" -}}
{{- if or (lookup "v1" "ServiceAccount" .Release.Namespace "default") (lookup "v1" "Namespace" "" "default") -}}true{{- end -}}
{{- end -}}

{{- define "jackdaw.selectorLabels" -}}
app.kubernetes.io/name: {{ include "jackdaw.name" . }}
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end -}}

{{/*
The label that members remove from a dead pod. Pods always have it, so that the Services keep their
endpoints when service.removeDeadPods is switched on.
*/}}
{{- define "jackdaw.serviceLabel" -}}jackdaw/in-service{{- end -}}

{{/* The label that every new pod has, until the primary removes it from the other pods. */}}
{{- define "jackdaw.primaryLabel" -}}jackdaw/in-primary-service{{- end -}}

{{/* The selector of the Services for clients. */}}
{{- define "jackdaw.clientSelector" -}}
{{ include "jackdaw.selectorLabels" . }}
{{- if or .Values.service.removeDeadPods (include "jackdaw.hasPrimaryService" .) }}
{{ include "jackdaw.serviceLabel" . }}: "true"
{{- end }}
{{- end -}}

{{/*
Keeps the member ports out of the sidecars of Istio and Linkerd. A sidecar accepts connections
for a process that has ended, which hides a crash. Linkerd must not wait to detect the protocol of
the other ports without HTTP.
*/}}
{{- define "jackdaw.meshAnnotations" -}}
traffic.sidecar.istio.io/excludeInboundPorts: "7946,7947"
traffic.sidecar.istio.io/excludeOutboundPorts: "7946,7947"
config.linkerd.io/skip-inbound-ports: "7946,7947"
config.linkerd.io/skip-outbound-ports: "7946,7947"
config.linkerd.io/opaque-ports: "6379,6380,31337"
{{- end -}}

{{/* Makes a version valid as a label. Flux appends a plus sign and the revision to it. */}}
{{- define "jackdaw.labelValue" -}}
{{- regexReplaceAll "[^A-Za-z0-9._-]" . "_" | trunc 63 | trimAll "._-" -}}
{{- end -}}

{{- define "jackdaw.labels" -}}
{{- $own := dict
  "app.kubernetes.io/version" (include "jackdaw.labelValue" .Chart.AppVersion)
  "app.kubernetes.io/managed-by" .Release.Service
  "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | include "jackdaw.labelValue")
-}}
{{- merge (include "jackdaw.selectorLabels" . | fromYaml) (.Values.commonLabels | default dict) $own | toYaml -}}
{{- end -}}

{{/* Arguments: a list of the root and of labels that take precedence. */}}
{{- define "jackdaw.labelsWith" -}}
{{- merge (dict) (last . | default dict) (include "jackdaw.labels" (first .) | fromYaml) | toYaml -}}
{{- end -}}

{{/* The metadata of an object, except its name. Arguments: root, and optional labels and annotations. */}}
{{- define "jackdaw.metadata" -}}
namespace: {{ quote .root.Release.Namespace }}
labels:
  {{- include "jackdaw.labelsWith" (list .root .labels) | nindent 2 }}
{{- with merge (dict) (.annotations | default dict) (.root.Values.commonAnnotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* OpenShift assigns the IDs itself, and rejects those of the image. A parent chart cannot remove them with null. */}}
{{- define "jackdaw.podSecurityContext" -}}
{{- $context := .Values.podSecurityContext | default dict -}}
{{- if .Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
{{- range list "runAsUser" "runAsGroup" "fsGroup" -}}
{{- if eq (get $context . | int) 65532 -}}{{- $context = omit $context . -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $context -}}
{{- end -}}

{{/* The protocols that are on, separated by commas. */}}
{{- define "jackdaw.protocols" -}}
{{- $on := list -}}
{{- range $name, $isOn := .Values.protocols -}}{{- if $isOn -}}{{- $on = append $on $name -}}{{- end -}}{{- end -}}
{{- join "," $on -}}
{{- end -}}

{{/* Selects the pods of `helm test`. The name differs, so that Services, the disruption budget and discovery do not select these pods. */}}
{{- define "jackdaw.testLabels" -}}
app.kubernetes.io/name: {{ include "jackdaw.name" . }}-test
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end -}}

{{/* Names of CronJobs have at most 52 characters. */}}
{{- define "jackdaw.backupName" -}}
{{- include "jackdaw.shortened" (list (include "jackdaw.fullname" .) 45) -}}-backup
{{- end -}}

{{/* Selects the pods that write backups. */}}
{{- define "jackdaw.backupLabels" -}}
app.kubernetes.io/name: {{ include "jackdaw.name" . }}-backup
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end -}}

{{- define "jackdaw.serviceAccountName" -}}
{{- .Values.serviceAccount.name | default (include "jackdaw.fullname" .) -}}
{{- end -}}

{{- define "jackdaw.image" -}}
{{- $registry := .Values.image.registry -}}
{{- with .Values.global -}}
{{- with .imageRegistry -}}{{- $registry = . -}}{{- end -}}
{{- end -}}
{{- with $registry -}}{{ . }}/{{- end -}}
{{- with .Values.image -}}
{{- if .digest -}}{{ .repository }}@{{ .digest }}{{- else -}}{{ .repository }}:{{ .tag }}{{- end -}}
{{- end -}}
{{- end -}}

{{- define "jackdaw.imagePullSecrets" -}}
{{- $secrets := list -}}
{{- range concat ((.Values.global).imagePullSecrets | default list) (.Values.imagePullSecrets | default list) -}}
{{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) -}}
{{- end -}}
{{- with $secrets -}}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end -}}
{{- end -}}

{{/* Formats a number without an exponent. Helm reads all numbers as floating-point numbers. */}}
{{- define "jackdaw.plain" -}}
{{- if kindIs "float64" . -}}{{ int64 . }}{{- else -}}{{ . }}{{- end -}}
{{- end -}}

{{/*
Before 1.34, Kubernetes ignores minReadySeconds if pods start in parallel, and deletes the next pod
at once. That pod then serves for these additional seconds, so that the ingress notices the new one.
*/}}
{{- define "jackdaw.ignoredSeconds" -}}
{{- if semverCompare "<1.34.0-0" .Capabilities.KubeVersion.Version -}}{{ int .Values.minReadySeconds }}{{- else -}}0{{- end -}}
{{- end -}}

{{/* Not empty if Kubernetes has the sleep action: since 1.30 (beta). It needs no program in the image. */}}
{{- define "jackdaw.canSleep" -}}
{{- if semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version -}}true{{- end -}}
{{- end -}}

{{- define "jackdaw.preStopSeconds" -}}
{{- if include "jackdaw.canSleep" . -}}{{ add .Values.stop.preStopSeconds (include "jackdaw.ignoredSeconds" .) }}{{- else -}}0{{- end -}}
{{- end -}}

{{/* The time that is added to the drain and the stop timeout, where Kubernetes cannot sleep. */}}
{{- define "jackdaw.longerDrainMs" -}}
{{- if include "jackdaw.canSleep" . -}}0{{- else -}}{{ mul 1000 (include "jackdaw.ignoredSeconds" .) }}{{- end -}}
{{- end -}}

{{/* The sum of the pauses, the stop timeout and 5 s. preStopSeconds counts on every version of Kubernetes. */}}
{{- define "jackdaw.stopSeconds" -}}
{{- add (int .Values.stop.preStopSeconds) (include "jackdaw.ignoredSeconds" .) (ceil (divf .Values.stop.timeoutMs 1000)) 5 -}}
{{- end -}}

{{/* A deleted pod may wait for other pods during the part of its grace period that the stop does not need. */}}
{{- define "jackdaw.gracePeriodSeconds" -}}
{{- int .Values.stop.terminationGracePeriodSeconds | default (add (include "jackdaw.stopSeconds" .) 120) -}}
{{- end -}}

{{/*
`spec.replicas` of the StatefulSet. If this is empty, the manifest has no such field.

With an autoscaler, the manifest should not set the number of pods. But if the field was in the
manifest before and disappears, Kubernetes sets it to 1, and all pods but one stop at once. So:
- If the field has never been in the manifest, it stays away. The annotation `jackdaw/replicas`
  records that.
- Otherwise the manifest repeats the current number, which Helm reads from the cluster.
- `helm template` cannot read the cluster, and leaves the field out.
*/}}
{{- define "jackdaw.replicas" -}}
{{- if .Values.autoscaling.enabled -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "jackdaw.fullname" .) -}}
{{- if ne (dig "metadata" "annotations" "jackdaw/replicas" "" .) "left-out" -}}{{ int .spec.replicas }}{{- end -}}
{{- end -}}
{{- else -}}
{{ int .Values.replicaCount }}
{{- end -}}
{{- end -}}

{{/* The minimum number of pods. */}}
{{- define "jackdaw.wantedPods" -}}
{{- if .Values.autoscaling.enabled -}}{{ int .Values.autoscaling.minReplicas }}{{- else -}}{{ int .Values.replicaCount }}{{- end -}}
{{- end -}}

{{/* Converts a quantity (`512Mi`, `1.5G`, `64MiB`, `250m`, a number) to thousandths, the unit of CPU shares. */}}
{{- define "jackdaw.thousandths" -}}
{{- $text := toString . | trimSuffix "B" -}}
{{- if kindIs "float64" . -}}{{- $text = printf "%f" . -}}{{- end -}}
{{- $units := dict "m" 1 "k" 1000000 "M" 1000000000 "G" 1000000000000 "T" 1000000000000000 "Ki" 1024000 "Mi" 1048576000 "Gi" 1073741824000 "Ti" 1099511627776000 -}}
{{- $number := regexFind "^[0-9.]+" $text -}}
{{- mulf $number (get $units (trimPrefix $number $text) | default 1000) | int64 -}}
{{- end -}}

{{/* Converts a quantity of memory to bytes. */}}
{{- define "jackdaw.bytes" -}}
{{- div (include "jackdaw.thousandths" . | int64) 1000 -}}
{{- end -}}

{{/* The memory limit in bytes. Empty if there is none. */}}
{{- define "jackdaw.memoryLimitBytes" -}}
{{- with .Values.resources -}}{{- with .limits -}}{{- with .memory -}}{{ include "jackdaw.bytes" . }}{{- end -}}{{- end -}}{{- end -}}
{{- end -}}

{{/* The memory for entries, as the server computes it: maxMemoryBytes, else derived from the limit, else 1 GiB. */}}
{{- define "jackdaw.storeBytes" -}}
{{- $limit := include "jackdaw.memoryLimitBytes" . -}}
{{- if .Values.maxMemoryBytes -}}
{{ include "jackdaw.bytes" .Values.maxMemoryBytes }}
{{- else if $limit -}}
{{ maxf (subf (mulf $limit 0.85) 293601280) (mulf $limit 0.25) | int64 }}
{{- else -}}
1073741824
{{- end -}}
{{- end -}}

{{/* Requests and limits without null values. The default of the memory request is the memory limit. */}}
{{- define "jackdaw.resources" -}}
{{- $resources := dict -}}
{{- range $kind, $quantities := .Values.resources | default dict -}}
{{- $given := dict -}}
{{- range $name, $quantity := $quantities | default dict -}}
{{- if not (kindIs "invalid" $quantity) -}}{{- $_ := set $given $name $quantity -}}{{- end -}}
{{- end -}}
{{- $_ := set $resources $kind $given -}}
{{- end -}}
{{- $limits := $resources.limits | default dict -}}
{{- $requests := $resources.requests | default dict -}}
{{- if and (hasKey $limits "memory") (not (hasKey $requests "memory")) -}}
{{- $_ := set $resources "requests" (set $requests "memory" $limits.memory) -}}
{{- end -}}
{{- toYaml $resources -}}
{{- end -}}

{{/*
Not empty if installed pods share a node. There may be no other node for them, so `DoNotSchedule`
then only spreads them evenly.
*/}}
{{- define "jackdaw.podsShareNode" -}}
{{- $name := include "jackdaw.fullname" . -}}
{{- $nodes := list -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- range until (int .spec.replicas) -}}
{{- $nodes = lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) | dig "spec" "nodeName" "" | append $nodes | compact -}}
{{- end -}}
{{- end -}}
{{- if ne (len $nodes) (uniq $nodes | len) -}}true{{- end -}}
{{- end -}}

{{/* The secret with the certificate for clients. Empty without TLS. */}}
{{- define "jackdaw.tlsSecret" -}}
{{- with .Values.tls -}}
{{- if .certManager.enabled -}}{{ include "jackdaw.fullname" $ }}-tls{{- else -}}{{ .existingSecret }}{{- end -}}
{{- end -}}
{{- end -}}

{{/* Not empty if a port accepts only TLS. Arguments: the root, and the option for the port. */}}
{{- define "jackdaw.requiresTls" -}}
{{- $options := .root.Values.options | default dict -}}
{{- if and (include "jackdaw.tlsSecret" .root) (eq "require" (get $options .option | default .root.Values.tls.mode)) -}}true{{- end -}}
{{- end -}}
