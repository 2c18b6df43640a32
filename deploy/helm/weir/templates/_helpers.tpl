{{- define "weir.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{/* The release's name, with the chart's unless that is part of it. Shorter than 63: Services add a suffix. */}}
{{- define "weir.fullname" -}}
{{- $name := include "weir.name" . -}}
{{- $joined := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) -}}
{{- default $joined .Values.fullnameOverride | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{- define "weir.selector" -}}
app.kubernetes.io/name: {{ include "weir.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "weir.labels" -}}
{{ include "weir.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "weir.secret" -}}
{{- default (include "weir.fullname" .) .Values.secret.existing -}}
{{- end -}}

{{/* Bounded mode wants pods that come back under their names. */}}
{{- define "weir.kind" -}}
{{- ternary "StatefulSet" "Deployment" (eq .Values.syncMode "bounded") -}}
{{- end -}}

{{/* What runs gateways: on the way to bounded mode both, separated by a blank. */}}
{{- define "weir.kinds" -}}
{{- include "weir.kind" . -}}
{{- if and (eq .Values.syncMode "bounded") .Values.keepDeployment }} Deployment{{ end -}}
{{- end -}}

{{/* Two releases never count together, though they may share a Secret. Weir takes at most 64 bytes: as many as a hash has. */}}
{{- define "weir.cluster" -}}
{{- $id := printf "%s/%s" .Release.Namespace (include "weir.fullname" .) -}}
{{- if gt (len $id) 64 }}{{ sha256sum $id }}{{ else }}{{ $id }}{{ end -}}
{{- end -}}

{{/* What a gateway in a pod needs, under what `config` says. */}}
{{- define "weir.config" -}}
{{- $any := "0.0.0.0" -}}
{{- if .Values.ipv6 }}{{ $any = "[::]" }}{{ end -}}
{{- $pod := dict
      "listen" (printf "%s:8000" $any)
      "admin" (dict "listen" (printf "%s:8001" $any))
      "cluster" (dict
        "id" (include "weir.cluster" .)
        "gossip" (printf "%s:7946" $any)
        "dns" (printf "%s-peers:7946" (include "weir.fullname" .))
        "key_file" "/etc/weir/secret/gossip.key") -}}
{{- if .Values.gatewayApi.enabled }}{{ $_ := set $pod "kubernetes" (include "weir.kubernetes" . | fromYaml) }}{{ end -}}
{{- $config := mergeOverwrite $pod (deepCopy .Values.config) -}}
{{- /* Helm reads YAML 1.1, in which the key `on` is `true`. */ -}}
{{- range $config.upstreams -}}
{{- if hasKey (.retries | default dict) "true" -}}
{{- $_ := set .retries "on" (get .retries "true") -}}
{{- $_ := unset .retries "true" -}}
{{- end -}}
{{- end -}}
{{- toYaml $config -}}
{{- end -}}

{{/* Two releases never serve the same Gateways. */}}
{{- define "weir.controller" -}}
{{- printf "weir-gateway.github.io/%s/%s" .Release.Namespace (include "weir.fullname" .) -}}
{{- end -}}

{{/* How the gateways go by the objects of the cluster, and what the Services of Gateways say. */}}
{{- define "weir.kubernetes" -}}
enabled: true
controller: {{ include "weir.controller" . }}
instance: {{ include "weir.fullname" . }}
copy: /run/weir/objects
namespaces: {{- toYaml .Values.gatewayApi.namespaces | nindent 2 }}
take_over: {{- toYaml .Values.gatewayApi.takeOver | nindent 2 }}
pod_labels: {{- include "weir.selector" . | nindent 2 }}
service:
  type: {{ .Values.service.type }}
  external_traffic_policy: {{ .Values.service.externalTrafficPolicy }}
  {{- with .Values.service.loadBalancerClass }}
  load_balancer_class: {{ . }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  source_ranges: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end -}}

{{/* What of that a running gateway cannot change: docs/operations.md, Reload. */}}
{{- define "weir.fixed" -}}
{{- $config := include "weir.config" . | fromYaml -}}
{{- $addresses := list -}}
{{- range ternary $config.listen (list $config.listen) (kindIs "slice" $config.listen) -}}
{{- if kindIs "map" . }}{{ $addresses = append $addresses .address }}{{ else }}{{ $addresses = append $addresses . }}{{ end -}}
{{- end -}}
{{- $fixed := pick $config "node_id" "admin" "cluster" "sync" "bounded" "log" "kubernetes" -}}
{{- $_ := set $fixed "listen" $addresses -}}
{{- $_ := set $fixed "limits" (pick ($config.limits | default dict) "max_keys" "snapshot") -}}
{{- $_ := set $fixed "ratelimit" (omit ($config.ratelimit | default dict) "domains") -}}
{{- $_ := set $fixed "proxy" (pick ($config.proxy | default dict) "workers" "connections_max" "connections_per_client_max") -}}
{{- toYaml $fixed -}}
{{- end -}}

{{/* The release's Deployment as it is in the cluster; nothing where there is none, or no cluster at hand. */}}
{{- define "weir.deployment" -}}
{{- lookup "apps/v1" "Deployment" .Release.Namespace (include "weir.fullname" .) | toYaml -}}
{{- end -}}

{{/* The mode that the pods of a Deployment were told that is kept: told another one, they would be replaced. */}}
{{- define "weir.keptMode" -}}
{{- $mode := "gossip" -}}
{{- range dig "spec" "template" "spec" "containers" list (include "weir.deployment" . | fromYaml) -}}
{{- range .args -}}
{{- if hasPrefix "--sync-mode=" . }}{{ $mode = trimPrefix "--sync-mode=" . }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $mode -}}
{{- end -}}

{{/* The way from a Deployment to bounded mode, for whoever would go it at once. */}}
{{- define "weir.toBounded" -}}
{{- $exec := printf "kubectl -n %s exec" .Release.Namespace -}}
{{- $name := include "weir.fullname" . -}}
bounded mode replaces the Deployment by a StatefulSet. At once, that would deny every request until the new pods have shares of the limits. So:
  1. {{ $exec }} deploy/{{ $name }} -- weir mode bounded    and wait until the moment that it names
  2. this upgrade with --set keepDeployment=true: the new pods start beside the old ones
  3. the same with --set keepDeployment=false, once the new pods are ready and have shares: {{ $exec }} {{ $name }}-0 -- weir roster
{{- end -}}

{{- define "weir.image" -}}
{{- with .Values.image }}{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ default $.Chart.AppVersion .tag }}{{ end }}{{ end }}
{{- end }}
