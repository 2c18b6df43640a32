{{/* Converts a duration such as `1m 30s` to seconds, rounded up. */}}
{{- define "weir.seconds" -}}
{{- $units := dict "^(ms|milli)" 0.001 "^s" 1 "^m($|in)" 60 "^h" 3600 "^d" 86400 -}}
{{- $seconds := 0 -}}
{{- range $part := regexFindAll "[0-9.]+[a-z]+" (toString . | nospace) -1 -}}
{{- range $pattern, $factor := $units -}}
{{- if regexMatch $pattern (regexFind "[a-z]+" $part) -}}
{{- $seconds = regexFind "[0-9.]+" $part | mulf $factor | addf $seconds -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- ceil $seconds | int -}}
{{- end -}}

{{/* Seconds that a pod needs to stop: the drain delay and timeout, and 9 s for the final snapshot and the counter handoff. */}}
{{- define "weir.shutdownSeconds" -}}
{{- $total := 9 -}}
{{- range $key, $default := dict "drain_delay" "5s" "drain_timeout" "10s" -}}
{{- $value := get (($.Values.config).proxy | default dict) $key | default $default | toString -}}
{{- range $.Values.extraEnv -}}
{{- if and (eq .name (printf "WEIR_%s" (upper $key))) (or .value .valueFrom) }}{{ $value = .value | default "$" | toString }}{{ end -}}
{{- end -}}
{{- /* Assume the maximum for a value that is known only in the pod. */ -}}
{{- $total = ternary "1h" $value (contains "$" $value) | include "weir.seconds" | add $total -}}
{{- end -}}
{{- $total -}}
{{- end -}}

{{/* 50 counts as unset, because `helm upgrade --reuse-values` keeps that default of chart 0.5.0. */}}
{{- define "weir.gracePeriod" -}}
{{- $value := .Values.terminationGracePeriodSeconds | default 50 | int -}}
{{- ternary (include "weir.shutdownSeconds" . | add1 | max 50) $value (eq $value 50) -}}
{{- end -}}
