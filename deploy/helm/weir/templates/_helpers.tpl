{{- define "weir.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{/* Release name, plus the chart name unless already included. Truncated to leave room for Service suffixes. */}}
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

{{/* Bounded mode requires stable pod names, and persistence a volume for each pod. */}}
{{- define "weir.kind" -}}
{{- if or (eq .Values.syncMode "bounded") (include "weir.persistent" .) }}StatefulSet{{ else }}Deployment{{ end -}}
{{- end -}}

{{/* Space-separated workload kinds. Both exist during a migration to a StatefulSet. */}}
{{- define "weir.kinds" -}}
{{- include "weir.kind" . -}}
{{- if and (eq (include "weir.kind" .) "StatefulSet") .Values.keepDeployment }} Deployment{{ end -}}
{{- end -}}

{{/* Cluster ID, unique per release even with a shared Secret. Hashed if it exceeds Weir's 64-byte limit. */}}
{{- define "weir.cluster" -}}
{{- $id := printf "%s/%s" .Release.Namespace (include "weir.fullname" .) -}}
{{- if gt (len $id) 64 }}{{ sha256sum $id }}{{ else }}{{ $id }}{{ end -}}
{{- end -}}

{{/* Pod defaults, overridden by `config`. */}}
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
{{- if (.Values.forwardAuth).enabled -}}
{{- if not (or ($config.proxy).trusted_proxies (contains "WEIR_TRUSTED_PROXY" (toJson .Values.extraEnv))) -}}
{{- fail "forwardAuth.enabled requires config.proxy.trusted_proxies. Set it to the addresses of your proxy's pods." -}}
{{- end -}}
{{- $listeners := ternary $config.listen (list $config.listen) (kindIs "slice" $config.listen) -}}
{{- $listener := dict "name" "forward-auth" "address" (printf "%s:8002" $any) "forward_auth" true -}}
{{- range $listeners -}}
{{- if and (contains `:8002"` (toJson .)) (not (and (kindIs "map" .) .forward_auth)) -}}
{{- fail "forwardAuth.enabled uses port 8002. In config.listen, move that listener to another port or set its forward_auth." -}}
{{- end -}}
{{- end -}}
{{- if not (contains `:8002"` (toJson $listeners)) }}{{ $_ := set $config "listen" (append $listeners $listener) }}{{ end -}}
{{- end -}}
{{- /* Helm reads YAML 1.1, in which the key `on` is `true`. */ -}}
{{- range $config.upstreams -}}
{{- if hasKey (.retries | default dict) "true" -}}
{{- $_ := set .retries "on" (get .retries "true") -}}
{{- $_ := unset .retries "true" -}}
{{- end -}}
{{- end -}}
{{- toYaml $config -}}
{{- end -}}

{{/* Controller name, unique per release so that two releases never serve the same Gateway. */}}
{{- define "weir.controller" -}}
{{- printf "weir-gateway.github.io/%s/%s" .Release.Namespace (include "weir.fullname" .) -}}
{{- end -}}

{{/* The `kubernetes` configuration section, including the settings of Gateway Services. */}}
{{- define "weir.kubernetes" -}}
enabled: true
controller: {{ include "weir.controller" . }}
instance: {{ include "weir.fullname" . }}
copy: /run/weir/objects
namespaces: {{- toYaml .Values.gatewayApi.namespaces | nindent 2 }}
take_over: {{- toYaml .Values.gatewayApi.takeOver | nindent 2 }}
{{- if .Values.gatewayApi.trial }}
trial: true
{{- end }}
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

{{/* Settings whose change restarts the pods: those that a reload refuses, or all if the pods do not poll the file. */}}
{{- define "weir.fixed" -}}
{{- $config := include "weir.config" . | fromYaml -}}
{{- $fixed := dict -}}
{{- range $key := .Files.Get "restart-keys.yaml" | fromYamlArray -}}
{{- $value := $config -}}
{{- range splitList "." $key -}}
{{- $value = index (ternary $value dict (kindIs "map" $value)) . -}}
{{- end -}}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $fixed $key $value }}{{ end -}}
{{- end -}}
{{- $interval := get ($config.reload | default dict) "interval" | default "never" | toString -}}
{{- ternary $config $fixed (eq $interval "never") | toYaml -}}
{{- end -}}

{{/* The live Deployment. Empty if there is none or the chart is rendered without cluster access. */}}
{{- define "weir.deployment" -}}
{{- lookup "apps/v1" "Deployment" .Release.Namespace (include "weir.fullname" .) | toYaml -}}
{{- end -}}

{{/* Sync mode of the retained Deployment. Changing it would restart its pods. */}}
{{- define "weir.keptMode" -}}
{{- $mode := "gossip" -}}
{{- range dig "spec" "template" "spec" "containers" list (include "weir.deployment" . | fromYaml) -}}
{{- range .args -}}
{{- if hasPrefix "--sync-mode=" . }}{{ $mode = trimPrefix "--sync-mode=" . }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $mode -}}
{{- end -}}

{{/* Error message for a one-step migration to bounded mode. */}}
{{- define "weir.toBounded" -}}
{{- $exec := printf "kubectl -n %s exec" .Release.Namespace -}}
{{- $name := include "weir.fullname" . -}}
bounded mode replaces the Deployment with a StatefulSet. Doing this in one step would deny all requests until the new pods have shares. Instead:
  1. {{ $exec }} deploy/{{ $name }} -- weir mode bounded    (then wait until the time it prints)
  2. repeat this upgrade with --set keepDeployment=true to start the new pods alongside the old ones
  3. repeat it with --set keepDeployment=false once the new pods are ready and have shares; check with: {{ $exec }} {{ $name }}-0 -- weir roster
{{- end -}}

{{- define "weir.image" -}}
{{- with .Values.image }}{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ default $.Chart.AppVersion .tag }}{{ end }}{{ end }}
{{- end }}

{{/* Environment variables of the gateway pods and of the configuration test. */}}
{{- define "weir.env" -}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: POD_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
- name: WEIR_IDENTITY_SECRET
  valueFrom: {secretKeyRef: {name: {{ include "weir.secret" . }}, key: identity-secret}}
- name: WEIR_ADMIN_TOKEN
  valueFrom: {secretKeyRef: {name: {{ include "weir.secret" . }}, key: admin-token}}
{{- if not (or (.Values.config.bounded).min_roster (contains "WEIR_MIN_ROSTER" (toJson .Values.extraEnv))) }}
# Not in the configuration file, which older images would reject. The value depends on `replicas`, which must not restart the pods.
- name: WEIR_MIN_ROSTER
  valueFrom: {configMapKeyRef: {name: {{ include "weir.fullname" . }}, key: WEIR_MIN_ROSTER, optional: true}}
{{- end }}
{{- if .Values.ratelimit.enabled }}
- name: WEIR_RATELIMIT_LISTEN
  value: "{{ if .Values.ipv6 }}[::]{{ else }}0.0.0.0{{ end }}:8081"
- name: WEIR_RATELIMIT_TOKEN
  valueFrom: {secretKeyRef: {name: {{ include "weir.secret" . }}, key: ratelimit-token}}
{{- end }}
{{- end -}}

{{/* Not empty if pods name their user and groups. OpenShift assigns them, and its restricted profile rejects other IDs. */}}
{{- define "weir.namesIds" -}}
{{- $detected := .Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
{{- if not (kindIs "bool" .Values.openshift | ternary .Values.openshift $detected) }}true{{ end -}}
{{- end -}}
