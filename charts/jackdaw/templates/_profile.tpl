{{/* What follows from the profile and the values that override it. `npm run render` copies profiles.json from the server. */}}

{{/*
Not empty if the same options serve one pod and three, because the only pod confirms its own writes.
A scale-down then does not restart the pod that stays.
*/}}
{{- define "jackdaw.confirmsAlone" -}}
{{- $refuses := ne (toString (.Values.options).partition) "serve" -}}
{{- if and (eq .Values.profile "store") (eq .Values.discovery "kubernetes") $refuses (ne (toString .Values.copies) "1") -}}true{{- end -}}
{{- end -}}

{{/* The options that the chart passes to the server, in addition to the profile. */}}
{{- define "jackdaw.givenOptions" -}}
{{- $options := deepCopy (.Values.options | default dict) -}}
{{- /* All clients of a pod are remote. With a login, protected mode has no effect. */ -}}
{{- $_ := .Values.auth.localOnly | default false | ternary "on" "off" | dict "protectedMode" | merge $options -}}
{{- with .Values.copies -}}
{{- $_ := eq (toString .) "all" | ternary "all" (sub (int .) 1) | set $options "replicas" -}}
{{- end -}}
{{- if and (eq .Values.profile "store") (eq (include "jackdaw.wantedPods" .) "1") (not $options.ack) (not (include "jackdaw.confirmsAlone" .)) -}}
{{- $_ := set $options "ack" "local" -}}
{{- end -}}
{{- toYaml $options -}}
{{- end -}}

{{/* Arguments: the root and the name of an option. Empty if the server's own default applies. */}}
{{- define "jackdaw.option" -}}
{{- $root := first . -}}
{{- $given := include "jackdaw.givenOptions" $root | fromYaml -}}
{{- $profile := get ($root.Files.Get "profiles.json" | fromJson) $root.Values.profile -}}
{{- get (hasKey $given (last .) | ternary $given $profile) (last .) | include "jackdaw.plain" -}}
{{- end -}}

{{/* The number of copies of each entry, or `all`. */}}
{{- define "jackdaw.copies" -}}
{{- $replicas := include "jackdaw.option" (list . "replicas") | default "1" -}}
{{- eq $replicas "all" | ternary "all" (add1 $replicas) -}}
{{- end -}}

{{- define "jackdaw.unshardedDatabases" -}}
{{- include "jackdaw.option" (list . "unshardedDatabases") | default "none" | splitList "," | sortAlpha | join "," -}}
{{- end -}}

{{/* Not empty if each pod has a volume. */}}
{{- define "jackdaw.hasVolumes" -}}
{{- $enabled := .Values.persistence.enabled -}}
{{- if kindIs "bool" $enabled | ternary $enabled (eq .Values.profile "store") -}}true{{- end -}}
{{- end -}}

{{/* Not empty if the release has the Service of the primary. */}}
{{- define "jackdaw.hasPrimaryService" -}}
{{- $enabled := (.Values.primaryService).enabled -}}
{{- $hasPort := or .Values.protocols.http .Values.protocols.resp .Values.protocols.text -}}
{{- $isPossible := and $hasPort (eq .Values.discovery "kubernetes") (ne (include "jackdaw.unshardedDatabases" .) "none") -}}
{{- if kindIs "bool" $enabled | ternary $enabled (and $isPossible (eq .Values.profile "store")) -}}true{{- end -}}
{{- end -}}
