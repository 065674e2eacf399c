{{/* Options that the server would reject, so that its pods would restart again and again, and options that would contradict the chart. */}}

{{/* Limits and lowest defaults of sizes. A test compares them with src/config/option-table.ts. */}}
{{- define "jackdaw.sizes" -}}
maxMemoryBytes: { least: 1MiB, most: 1024GiB }
maxBodyBytes: { least: 1KiB, most: 256MiB, fallback: 16MiB }
maxInputBytes: { least: 1MiB, most: 64GiB }
outputBufferLimitBytes: { least: 256KiB, most: 1GiB, fallback: 32MiB }
maxValueBytes: { least: 1, most: 32MiB }
{{- end -}}

{{/* The chart's value for each option. Options without one are set only by the chart. A test compares them with the server's options. */}}
{{- define "jackdaw.settings" -}}
name: ""
cluster-id: ""
host: ""
advertise-host: ""
advertise-domain: ""
http-port: ""
resp-port: ""
cluster-port: ""
text-port: ""
grpc-port: ""
gossip-port: ""
peer-port: ""
admin-port: ""
member-keys: members.existingSecret
member-keys-file: members.existingSecret
member-verify: members.verify
member-certificates: members.certificateSecret
tls-cert-file: tls.existingSecret
tls-key-file: tls.existingSecret
tls-ca-file: tls.clients
tls-clients: tls.clients
tls: tls.mode
http-tls: options.httpTls
resp-tls: options.respTls
cluster-tls: options.clusterTls
text-tls: options.textTls
grpc-tls: options.grpcTls
seeds: ""
discovery: discovery
dns-name: ""
kubernetes-namespace: ""
kubernetes-primary-label: primaryService.enabled
kubernetes-selector: ""
kubernetes-service-label: service.removeDeadPods
kubernetes-stateful-set: ""
pod-uid: ""
zone: zoneLabel
replicas: copies
unsharded-databases: options.unshardedDatabases
partition: options.partition
start-wait-ms: options.startWaitMs
max-absence-ms: options.maxAbsenceMs
data-dir: persistence.enabled
persist-sync: persistence.sync
max-memory-bytes: maxMemoryBytes
eviction-policy: options.evictionPolicy
max-key-bytes: options.maxKeyBytes
max-value-bytes: options.maxValueBytes
max-body-bytes: options.maxBodyBytes
max-input-bytes: options.maxInputBytes
max-clients: options.maxClients
output-buffer-limit-bytes: options.outputBufferLimitBytes
idle-timeout-ms: options.idleTimeoutMs
forward-timeout-ms: options.forwardTimeoutMs
max-stale-ms: options.maxStaleMs
ack: options.ack
notify-keyspace-events: options.notifyKeyspaceEvents
drain-ms: stop.drainMs
stop-timeout-ms: stop.timeoutMs
acl-file: auth.usersSecret
password-file: auth.existingSecret
password: auth.password
protected-mode: options.protectedMode
log-level: logLevel
slow-request-ms: options.slowRequestMs
{{- end -}}

{{/* Options for extraArgs and extraEnv, with their allowed values. A test compares them with the server's options. */}}
{{- define "jackdaw.freeSettings" -}}
debug-commands: off|on
{{- end -}}

{{/* Checks each size, and then the relations between them. */}}
{{- define "jackdaw.validateMemory" -}}
{{- $values := .Values -}}
{{- $options := $values.options | default dict -}}
{{- $bytes := dict -}}
{{- $shown := dict -}}
{{- range $name, $size := include "jackdaw.sizes" . | fromYaml -}}
{{- $path := ternary $name (printf "options.%s" $name) (eq $name "maxMemoryBytes") -}}
{{- $given := ternary $values.maxMemoryBytes (get $options $name) (eq $name "maxMemoryBytes") -}}
{{- if not (has (toString $given) (list "" "<nil>")) -}}
{{- $plain := include "jackdaw.plain" $given -}}
{{- $whole := regexMatch "^[0-9]{1,15}([KMG]iB?)?$" $plain -}}
{{- $number := ternary $plain "0" $whole | include "jackdaw.bytes" | int64 -}}
{{- if or (not $whole) (lt $number (include "jackdaw.bytes" $size.least | int64)) (gt $number (include "jackdaw.bytes" $size.most | int64)) -}}
{{- fail (printf "%s is %s, but must be a size from %v to %s, such as 8MiB or a number of bytes" $path $plain $size.least $size.most) -}}
{{- end -}}
{{- $_ := set $bytes $name $number -}}
{{- $_ := set $shown $name (printf "%s is %s" $path $plain) -}}
{{- else if $size.fallback -}}
{{- $_ := include "jackdaw.bytes" $size.fallback | int64 | set $bytes $name -}}
{{- $_ := set $shown $name (printf "%s is not set, so it may be %s" $path $size.fallback) -}}
{{- end -}}
{{- end -}}
{{- $value := $bytes.maxValueBytes | default 0 -}}
{{- if gt (add (mul 4 (div (add $value 2) 3)) 64) $bytes.maxBodyBytes -}}
{{- fail (printf "%s, but %s: a body must have space for a value in base64, which needs 4 bytes for 3" $shown.maxValueBytes $shown.maxBodyBytes) -}}
{{- end -}}
{{- with $bytes.maxInputBytes -}}
{{- if lt . (mul 2 $bytes.maxBodyBytes) -}}
{{- fail (printf "%s, but %s: maxInputBytes must have space for two bodies" $shown.maxInputBytes $shown.maxBodyBytes) -}}
{{- end -}}
{{- end -}}
{{- if gt (add (mul 2 $value) 262144) $bytes.outputBufferLimitBytes -}}
{{- fail (printf "%s, but %s: outputBufferLimitBytes must have space for two values and 256KiB" $shown.maxValueBytes $shown.outputBufferLimitBytes) -}}
{{- end -}}
{{- $limit := include "jackdaw.memoryLimitBytes" . -}}
{{- $runtime := mul 140 1048576 -}}
{{- if and $limit (le (int64 $limit) $runtime) -}}
{{- fail (printf "resources.limits.memory is %v, but the server needs 140MiB without any entries: set 512Mi, or 256Mi with a small maxMemoryBytes" $values.resources.limits.memory) -}}
{{- end -}}
{{- $store := include "jackdaw.storeBytes" . | int64 -}}
{{- if gt (mul 4 $value) $store -}}
{{- fail (printf "%s, but must not be above a quarter of the store, which has %d bytes: lower it, or raise maxMemoryBytes" $shown.maxValueBytes $store) -}}
{{- end -}}
{{- if and $limit $values.maxMemoryBytes (gt (add $store $runtime) (int64 $limit)) -}}
{{- fail (printf "%s, but resources.limits.memory is %v, of which the server needs 140MiB without any entries: the kernel would kill a pod with a full store" $shown.maxMemoryBytes $values.resources.limits.memory) -}}
{{- end -}}
{{- end -}}

{{/* TLS for clients. */}}
{{- define "jackdaw.validateTls" -}}
{{- $tls := .Values.tls -}}
{{- if and $tls.existingSecret $tls.certManager.enabled -}}
{{- fail (printf "tls.existingSecret is %s, but tls.certManager.enabled is true: set only one of them" $tls.existingSecret) -}}
{{- end -}}
{{- if and $tls.certManager.enabled (not (dig "name" "" $tls.certManager.issuerRef)) -}}
{{- fail "tls.certManager.enabled is true, but tls.certManager.issuerRef has no name" -}}
{{- end -}}
{{- if not (include "jackdaw.tlsSecret" .) -}}
{{- range $name, $mode := .Values.options -}}
{{- if and (hasSuffix "Tls" $name) (ne $mode "off") -}}
{{- fail (printf "options.%s is %s, but there is no certificate: set tls.existingSecret or tls.certManager" $name $mode) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Options in extraArgs and extraEnv. */}}
{{- define "jackdaw.validateOptions" -}}
{{- $given := list -}}
{{- range .Values.extraArgs -}}
{{- if not (regexMatch "^--[a-z-]+=." .) -}}
{{- fail (printf "extraArgs has %s, but arguments must have the form --option=value" .) -}}
{{- end -}}
{{- $given = dict "in" "extraArgs" "as" (regexFind "^--[a-z-]+" .) "option" (regexFind "^--[a-z-]+" . | trimPrefix "--") "value" (regexReplaceAll "^--[a-z-]+=" . "") | append $given -}}
{{- end -}}
{{- range .Values.extraEnv -}}
{{- if and (hasPrefix "JACKDAW_" .name) (ne .name "JACKDAW_ADDRESSES") -}}
{{- $given = dict "in" "extraEnv" "as" .name "option" (trimPrefix "JACKDAW_" .name | lower | replace "_" "-") "value" .value | append $given -}}
{{- end -}}
{{- end -}}
{{- $settings := include "jackdaw.settings" . | fromYaml -}}
{{- $free := include "jackdaw.freeSettings" . | fromYaml -}}
{{- range $given -}}
{{- if hasKey $settings .option -}}
{{- $entry := . -}}
{{- with get $settings .option -}}
{{- fail (printf "%s has %s, but the chart has a value for it: set %s" $entry.in $entry.as .) -}}
{{- end -}}
{{- fail (printf "%s has %s, but only the chart may set it, because its probes, Services and discovery depend on it" .in .as) -}}
{{- end -}}
{{- if not (hasKey $free .option) -}}
{{- fail (printf "%s has %s, but the server has no such option: the allowed options are %s" .in .as (keys $free | sortAlpha | join ", ")) -}}
{{- end -}}
{{- $form := get $free .option -}}
{{- if kindIs "invalid" .value -}}
{{- else if not (has (toString .value) (splitList "|" $form)) -}}
{{- fail (printf "%s has %s with %v, but it must be one of %s" .in .as .value (splitList "|" $form | join ", ")) -}}
{{- end -}}
{{- end -}}
{{- end -}}
