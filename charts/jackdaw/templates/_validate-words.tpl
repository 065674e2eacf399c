{{/* Names, labels and variables that the Kubernetes API would reject. Each message names the value. */}}

{{/* Checks the name of an object or a host. Arguments: the path of the value, and the name. */}}
{{- define "jackdaw.requireName" -}}
{{- $word := "[a-z0-9]([-a-z0-9]*[a-z0-9])?" -}}
{{- if or (gt (len .word) 253) (not (regexMatch (printf "^%s(\\.%s)*$" $word $word) .word)) -}}
{{- fail (printf "%s is %s, but must be at most 253 lower-case letters, digits, hyphens and dots, with a letter or digit at both ends and on both sides of a dot" .path .word) -}}
{{- end -}}
{{- end -}}

{{/* Names of objects and hosts. */}}
{{- define "jackdaw.validateWords" -}}
{{- $values := .Values -}}
{{- $names := dict
  "serviceAccount.name" $values.serviceAccount.name
  "priorityClassName" $values.priorityClassName
  "members.existingSecret" $values.members.existingSecret
  "auth.existingSecret" $values.auth.existingSecret
  "auth.usersSecret" $values.auth.usersSecret
  "members.certificateSecret" $values.members.certificateSecret
  "tls.existingSecret" $values.tls.existingSecret
  "ingress.className" $values.ingress.className
  "ingress.host" (trimPrefix "*." ($values.ingress.host | default ""))
  "ingress.grpcHost" (trimPrefix "*." ($values.ingress.grpcHost | default ""))
-}}
{{- range $path, $word := $names -}}
{{- with $word -}}{{- include "jackdaw.requireName" (dict "path" $path "word" .) -}}{{- end -}}
{{- end -}}
{{- range $values.ingress.tls -}}
{{- range .hosts -}}{{- include "jackdaw.requireName" (dict "path" "a host of ingress.tls" "word" (trimPrefix "*." .)) -}}{{- end -}}
{{- with .secretName -}}{{- include "jackdaw.requireName" (dict "path" "a secretName of ingress.tls" "word" .) -}}{{- end -}}
{{- end -}}
{{- range $route := list "httpRoute" "grpcRoute" -}}
{{- range (get $values $route).hostnames -}}
{{- include "jackdaw.requireName" (dict "path" (printf "a name of %s.hostnames" $route) "word" (trimPrefix "*." .)) -}}
{{- end -}}
{{- end -}}
{{- include "jackdaw.validateLabels" . -}}
{{- include "jackdaw.validateTolerations" . -}}
{{- include "jackdaw.validateVariables" . -}}
{{- end -}}

{{/* Keys of labels and annotations, and the values of labels. */}}
{{- define "jackdaw.validateLabels" -}}
{{- $values := .Values -}}
{{- $metrics := $values.metrics -}}
{{- $labels := dict
  "commonLabels" $values.commonLabels
  "podLabels" $values.podLabels
  "nodeSelector" $values.nodeSelector
  "metrics.serviceMonitor.labels" $metrics.serviceMonitor.labels
  "metrics.podMonitor.labels" $metrics.podMonitor.labels
  "metrics.prometheusRule.labels" $metrics.prometheusRule.labels
  "metrics.dashboard.labels" $metrics.dashboard.labels
-}}
{{- $annotations := dict
  "podAnnotations" $values.podAnnotations
  "service.annotations" $values.service.annotations
  "grpcService.annotations" $values.grpcService.annotations
  "ingress.annotations" $values.ingress.annotations
  "httpRoute.annotations" $values.httpRoute.annotations
  "grpcRoute.annotations" $values.grpcRoute.annotations
  "serviceAccount.annotations" $values.serviceAccount.annotations
  "metrics.dashboard.annotations" $metrics.dashboard.annotations
-}}
{{- $part := "[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?" -}}
{{- $word := "[a-z0-9]([-a-z0-9]*[a-z0-9])?" -}}
{{- $key := printf "^(%s(\\.%s)*/)?%s$" $word $word $part -}}
{{- range $path, $pairs := merge (dict) $labels $annotations -}}
{{- range $name, $_ := $pairs | default dict -}}
{{- if not (regexMatch $key $name) -}}
{{- fail (printf "%s has the key %s, but a key must be at most 63 letters, digits, hyphens, underscores and dots, with a letter or digit at both ends, optionally after a domain and a slash" $path $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- range $path, $pairs := $labels -}}
{{- range $name, $value := $pairs | default dict -}}
{{- if and $value (not (regexMatch (printf "^%s$" $part) $value)) -}}
{{- fail (printf "%s has %s for %s, but a label must be at most 63 letters, digits, hyphens, underscores and dots, with a letter or digit at both ends" $path $value $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Tolerations. values.schema.json checks their fields. */}}
{{- define "jackdaw.validateTolerations" -}}
{{- range .Values.tolerations -}}
{{- $exists := eq (.operator | default "Equal") "Exists" -}}
{{- if and $exists .value -}}
{{- fail (printf "tolerations has the value %s with operator Exists, which ignores the value: remove one of them" .value) -}}
{{- end -}}
{{- if not (or .key $exists) -}}
{{- fail "tolerations has an entry without a key, which needs the operator Exists" -}}
{{- end -}}
{{- if and (hasKey . "tolerationSeconds") (ne (.effect | default "") "NoExecute") -}}
{{- fail "tolerations has tolerationSeconds without the effect NoExecute, but only this effect evicts pods" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Additional environment variables. Their names must be valid in every version of Kubernetes. */}}
{{- define "jackdaw.validateVariables" -}}
{{- range .Values.extraEnv -}}
{{- if not (regexMatch "^[-._a-zA-Z][-._a-zA-Z0-9]*$" .name) -}}
{{- fail (printf "extraEnv has the name %s, but names must have only letters, digits, underscores, hyphens and dots, and must not begin with a digit" .name) -}}
{{- end -}}
{{- if not (or (kindIs "string" .value) (kindIs "invalid" .value)) -}}
{{- fail (printf "extraEnv has %s with a value that is not a string: put it in quotes, %q" .name (include "jackdaw.plain" .value)) -}}
{{- end -}}
{{- if and .value .valueFrom -}}
{{- fail (printf "extraEnv has %s with value and valueFrom: set only one of them" .name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
