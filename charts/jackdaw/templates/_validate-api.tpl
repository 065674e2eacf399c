{{/* Values that the Kubernetes API would reject after a part of the release has been created. */}}

{{/* Names of the objects and of the image. */}}
{{- define "jackdaw.validateNames" -}}
{{- $name := include "jackdaw.fullname" . -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]*[a-z0-9])?$" $name) -}}
{{- fail (printf "the release name is %s, which results in the object name %s, but the name of a Service must have only lower-case letters, digits and hyphens, and begin with a letter: choose another release name or alias, or set fullnameOverride" .Release.Name $name) -}}
{{- end -}}
{{- $word := "[a-z0-9]+((\\.|_{1,2}|-+)[a-z0-9]+)*" -}}
{{- if not (regexMatch (printf "^([A-Za-z0-9.-]+(:[0-9]+)?/)?%s(/%s)*$" $word $word) .Values.image.repository) -}}
{{- fail (printf "image.repository is %s, but must be lower-case letters and digits, with slashes, dots, hyphens and underscores between them; set the tag in image.tag" .Values.image.repository) -}}
{{- end -}}
{{- range $label := list "app.kubernetes.io/name" "app.kubernetes.io/instance" -}}
{{- range $value := list "podLabels" "commonLabels" -}}
{{- if hasKey (get $.Values $value | default dict) $label -}}
{{- fail (printf "%s has %s, which selects the pods: choose another label" $value $label) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Requests must not exceed limits. */}}
{{- define "jackdaw.validateResources" -}}
{{- $resources := include "jackdaw.resources" . | fromYaml -}}
{{- $limits := $resources.limits | default dict -}}
{{- range $name, $request := $resources.requests -}}
{{- if hasKey $limits $name -}}
{{- $limit := get $limits $name -}}
{{- if gt (include "jackdaw.thousandths" $request | int64) (include "jackdaw.thousandths" $limit | int64) -}}
{{- fail (printf "resources.requests.%s is %v, but must not be above resources.limits.%s, which is %v" $name $request $name $limit) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Additional variables, volumes and containers. */}}
{{- define "jackdaw.validateExtras" -}}
{{- $values := .Values -}}
{{- $variables := dict -}}
{{- range include "jackdaw.env" . | fromYamlArray -}}
{{- $_ := set $variables .name true -}}
{{- end -}}
{{- range $values.extraEnv -}}
{{- if hasKey $variables .name -}}
{{- fail (printf "extraEnv has %s, which is already set: set it once, with the value of the chart if there is one" .name) -}}
{{- end -}}
{{- $_ := set $variables .name true -}}
{{- end -}}
{{- $volumes := dict "tmp" true "member-keys" true -}}
{{- $paths := dict "/tmp" true "/etc/jackdaw/members" true -}}
{{- if include "jackdaw.authSecret" . -}}
{{- $_ := set $volumes "auth" true -}}
{{- $_ := set $paths "/etc/jackdaw/auth" true -}}
{{- end -}}
{{- if $values.members.certificateSecret -}}
{{- $_ := set $volumes "member-certificates" true -}}
{{- $_ := set $paths "/etc/jackdaw/member-certificates" true -}}
{{- end -}}
{{- if include "jackdaw.tlsSecret" . -}}
{{- $_ := set $volumes "tls" true -}}
{{- $_ := set $paths "/etc/jackdaw/tls" true -}}
{{- end -}}
{{- range $values.extraVolumes -}}
{{- if hasKey $volumes .name -}}
{{- fail (printf "extraVolumes has %s, but another volume already has this name" .name) -}}
{{- end -}}
{{- $_ := set $volumes .name true -}}
{{- end -}}
{{- range $values.extraVolumeMounts -}}
{{- if not (hasKey $volumes .name) -}}
{{- fail (printf "extraVolumeMounts has %s, but there is no such volume: the volumes are %s" .name (keys $volumes | sortAlpha | join ", ")) -}}
{{- end -}}
{{- $path := trimSuffix "/" .mountPath -}}
{{- if hasKey $paths $path -}}
{{- fail (printf "extraVolumeMounts has %s, where another volume is already mounted" .mountPath) -}}
{{- end -}}
{{- $_ := set $paths $path true -}}
{{- end -}}
{{- $containers := dict "jackdaw" true -}}
{{- range $value := list "extraContainers" "extraInitContainers" -}}
{{- range get $values $value | default list -}}
{{- if hasKey $containers .name -}}
{{- fail (printf "%s has %s, but another container already has this name" $value .name) -}}
{{- end -}}
{{- $_ := set $containers .name true -}}
{{- end -}}
{{- end -}}
{{- end -}}
