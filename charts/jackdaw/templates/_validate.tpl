{{/*
Rejects values that contradict each other. values.schema.json checks single values.
_validate-server.tpl rejects what the server would reject, _validate-api.tpl and
_validate-words.tpl what the Kubernetes API would reject.
*/}}
{{- define "jackdaw.validate" -}}
{{- if eq (toString .Values.enabled) "false" -}}
{{- fail (printf "enabled is false, but the chart is installed all the same: add `condition: %s.enabled` to the dependency in the Chart.yaml of the parent chart" .Chart.Name) -}}
{{- end -}}
{{- include "jackdaw.validateNames" . -}}
{{- include "jackdaw.validateCopies" . -}}
{{- include "jackdaw.validateAuth" . -}}
{{- include "jackdaw.validatePods" . -}}
{{- include "jackdaw.validateStop" . -}}
{{- include "jackdaw.validateResources" . -}}
{{- include "jackdaw.validateServices" . -}}
{{- include "jackdaw.validateMonitoring" . -}}
{{- include "jackdaw.validateMemory" . -}}
{{- include "jackdaw.validateTls" . -}}
{{- include "jackdaw.validateOptions" . -}}
{{- include "jackdaw.validateWords" . -}}
{{- include "jackdaw.validateExtras" . -}}
{{- include "jackdaw.validateBackup" . -}}
{{- end -}}

{{/* The number of copies of each entry. */}}
{{- define "jackdaw.validateCopies" -}}
{{- if hasKey .Values "replicas" -}}
{{- fail "replicas is not a value of this chart: set replicaCount for the number of pods, or copies for the number of pods that store each entry" -}}
{{- end -}}
{{- $ack := (.Values.options).ack | default "local" -}}
{{- if and (ne $ack "local") (or (eq (toString .Values.copies) "1") (eq (include "jackdaw.wantedPods" .) "1")) -}}
{{- fail (printf "options.ack is %s, but an entry has no replica, so every write would fail: set at least 2 pods and 2 copies" $ack) -}}
{{- end -}}
{{- end -}}

{{/* The login has one source. */}}
{{- define "jackdaw.validateAuth" -}}
{{- $given := list -}}
{{- range $name := list "password" "existingSecret" "usersSecret" -}}
{{- if get $.Values.auth $name -}}{{- $given = append $given (printf "auth.%s" $name) -}}{{- end -}}
{{- end -}}
{{- $foreign := (.Values.global).redis -}}
{{- if and (not $given) (ternary $foreign dict (kindIs "map" $foreign)).password -}}
{{- fail "global.redis.password is set, but this chart does not read it: set auth.password or auth.existingSecret" -}}
{{- end -}}
{{- if gt (len $given) 1 -}}
{{- fail (printf "%s are set, but clients can have only one kind of login: set one of them" (join " and " $given)) -}}
{{- end -}}
{{- end -}}

{{/* The number of pods, and which of them are updated. */}}
{{- define "jackdaw.validatePods" -}}
{{- $values := .Values -}}
{{- $least := int .Values.replicaCount -}}
{{- with $values.autoscaling -}}
{{- if .enabled -}}
{{- $least = int .minReplicas -}}
{{- if gt $least (int .maxReplicas) -}}
{{- fail (printf "autoscaling.minReplicas is %d, but must not be above autoscaling.maxReplicas, which is %d" $least (int .maxReplicas)) -}}
{{- end -}}
{{- $resources := include "jackdaw.resources" $ | fromYaml -}}
{{- if and .targetCPUUtilizationPercentage (not (dig "requests" "cpu" "" $resources)) -}}
{{- fail "autoscaling.targetCPUUtilizationPercentage is set, but resources.requests.cpu is not: use autoscaling.targetCPU" -}}
{{- end -}}
{{- $target := include "jackdaw.targetMillicores" $ | int -}}
{{- with dig "limits" "cpu" "" $resources -}}
{{- if le (include "jackdaw.thousandths" . | int) $target -}}
{{- fail (printf "resources.limits.cpu is %v, so no pod can exceed the autoscaler's target of %dm: lower autoscaling.targetCPU" . $target) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if ge (int $values.updatePartition) $least -}}
{{- fail (printf "updatePartition is %d, but there may be only %d pods, numbered from 0, so none would be updated" (int $values.updatePartition) $least) -}}
{{- end -}}
{{- end -}}

{{/*
Times of a stop. Slot transfers end 5 s before the stop does, for the last requests and the leave
message. Between the end of draining and the end of the stop, the server requires 6 s (LEAST_STOP_MS
in src/config/options.ts, which a test compares). The chart also requires 10 s for the whole stop.
*/}}
{{- define "jackdaw.validateStop" -}}
{{- $stop := .Values.stop -}}
{{- $timeout := int $stop.timeoutMs -}}
{{- if le $timeout (int $stop.drainMs) -}}
{{- fail (printf "stop.timeoutMs is %d, but must be above stop.drainMs, which is %d" $timeout (int $stop.drainMs)) -}}
{{- end -}}
{{- $least := max 10000 (add 6000 (int $stop.drainMs)) | int -}}
{{- if lt $timeout $least -}}
{{- fail (printf "stop.timeoutMs is %d, but must be at least %d: 6000 above stop.drainMs, which is %d, and never below 10000, because slot transfers end 5000 ms before the stop does" $timeout $least (int $stop.drainMs)) -}}
{{- end -}}
{{- $asked := int $stop.terminationGracePeriodSeconds -}}
{{- $needed := include "jackdaw.gracePeriodSeconds" . | int -}}
{{- if and $asked (lt $asked $needed) -}}
{{- fail (printf "stop.terminationGracePeriodSeconds is %d, but a stop needs %d: the sum of preStopSeconds, timeoutMs and 5 s" $asked $needed) -}}
{{- end -}}
{{- end -}}

{{/* Services, Ingress and routes. */}}
{{- define "jackdaw.validateServices" -}}
{{- $values := .Values -}}
{{- range $name := list "httpRoute" "grpcRoute" -}}
{{- $route := get $values $name -}}
{{- if and $route.enabled (not $route.parentRefs) -}}
{{- fail (printf "%s.enabled is true, but %s.parentRefs is empty: set the Gateway of the route" $name $name) -}}
{{- end -}}
{{- end -}}
{{- with $values.ingress -}}
{{- if and .enabled .grpcHost (eq .grpcHost .host) -}}
{{- fail (printf "ingress.host and ingress.grpcHost are both %s, but HTTP and gRPC need different host names" .host) -}}
{{- end -}}
{{- end -}}
{{- $ports := dict -}}
{{- range $name := list "port" "respPort" "clusterPort" "textPort" -}}
{{- $port := get $values.service $name | int | toString -}}
{{- with get $ports $port -}}
{{- fail (printf "service.%s and service.%s are both %s, but they must differ" . $name $port) -}}
{{- end -}}
{{- $_ := set $ports $port $name -}}
{{- end -}}
{{- if $values.primaryService.enabled -}}
{{- if ne $values.discovery "kubernetes" -}}
{{- fail (printf "primaryService.enabled is true, but discovery is %s, which has no access to the Kubernetes API: use discovery kubernetes" $values.discovery) -}}
{{- end -}}
{{- if has (toString $values.options.unshardedDatabases) (list "none" "<nil>" "") -}}
{{- fail "primaryService.enabled is true, but all databases are sharded, so no pod is their only primary: set options.unshardedDatabases" -}}
{{- end -}}
{{- end -}}
{{- with $values.service -}}
{{- if and .removeDeadPods (ne $values.discovery "kubernetes") -}}
{{- fail (printf "service.removeDeadPods is true, but discovery is %s, which has no access to the Kubernetes API: use discovery kubernetes" $values.discovery) -}}
{{- end -}}
{{- if and .externalTrafficPolicy (eq .type "ClusterIP") -}}
{{- fail (printf "service.externalTrafficPolicy is %s, but service.type is ClusterIP, which accepts no external traffic: use NodePort or LoadBalancer" .externalTrafficPolicy) -}}
{{- end -}}
{{- if and .loadBalancerClass (ne .type "LoadBalancer") -}}
{{- fail (printf "service.loadBalancerClass is %s, but service.type is %s: only a LoadBalancer has a class" .loadBalancerClass .type) -}}
{{- end -}}
{{- if and .loadBalancerSourceRanges (ne .type "LoadBalancer") -}}
{{- fail (printf "service.loadBalancerSourceRanges has %s, but service.type is %s: use the type LoadBalancer or networkPolicy.clients" (first .loadBalancerSourceRanges) .type) -}}
{{- end -}}
{{- end -}}
{{- with $values.grpcService -}}
{{- if and .headless (ne .type "ClusterIP") -}}
{{- fail (printf "grpcService.headless is true, but grpcService.type is %s: only a ClusterIP can be headless" .type) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Monitors and alerts. */}}
{{- define "jackdaw.validateMonitoring" -}}
{{- with .Values.metrics -}}
{{- if and .serviceMonitor.enabled .podMonitor.enabled -}}
{{- fail "metrics.serviceMonitor and metrics.podMonitor are both enabled, so each pod would be scraped twice: enable one of them" -}}
{{- end -}}
{{- range $name := list "serviceMonitor" "podMonitor" -}}
{{- $interval := (get $.Values.metrics $name).interval -}}
{{- if regexMatch "^0+[a-z]+$" $interval -}}
{{- fail (printf "metrics.%s.interval is %s, but must be above 0, such as 30s" $name $interval) -}}
{{- end -}}
{{- end -}}
{{- $alerts := list -}}
{{- range regexFindAll "(?m)^- alert: .+$" ($.Files.Get "alerts.yaml") -1 -}}
{{- $alerts = trimPrefix "- alert: " . | append $alerts -}}
{{- end -}}
{{- range .prometheusRule.disabled -}}
{{- if not (has . $alerts) -}}
{{- fail (printf "metrics.prometheusRule.disabled has %s, but there is no such alert: the alerts are %s" . (join ", " $alerts)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* A CronJob that cannot log in would fail unseen. */}}
{{- define "jackdaw.validateBackup" -}}
{{- if .Values.backup.enabled -}}
{{- if and .Values.auth.usersSecret (not .Values.backup.passwordSecret) -}}
{{- fail "backup.passwordSecret is empty, but auth.usersSecret requires a login: set the secret with the password of backup.user" -}}
{{- end -}}
{{- if and (include "jackdaw.tlsSecret" .) (eq .Values.tls.clients "require") (not .Values.backup.certificateSecret) -}}
{{- fail "backup.certificateSecret is empty, but tls.clients is require: set the secret with a client certificate" -}}
{{- end -}}
{{- end -}}
{{- end -}}
