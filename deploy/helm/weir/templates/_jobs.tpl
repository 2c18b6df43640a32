{{/* Not empty unless `image.tag` names an earlier release that has no `weir helm-hook`. */}}
{{- define "weir.hasHooks" -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
{{- if or (eq $tag .Chart.AppVersion) (not (regexMatch `^v?0\.[0-5]\.[0-9]+($|-)` $tag)) }}true{{ end -}}
{{- end -}}

{{/* Container settings of a pod that runs one `weir` command. */}}
{{- define "weir.commandContainer" -}}
image: {{ include "weir.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{/* Pod settings of a pod that runs one `weir` command. */}}
{{- define "weir.commandPod" -}}
restartPolicy: Never
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  {{- if include "weir.namesIds" . }}
  runAsUser: 65532
  runAsGroup: 65532
  {{- end }}
  seccompProfile: {type: RuntimeDefault}
{{- $settings := dict "imagePullSecrets" .Values.image.pullSecrets "affinity" (pick (.Values.affinity | default dict) "nodeAffinity") }}
{{- range $key, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" | merge $settings }}
{{- with $value }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}

{{/* A Job that runs `weir helm-hook` with `.args` and the RBAC `.rule`. All objects get `.annotations`. */}}
{{- define "weir.job" -}}
{{- $name := printf "%s-%s" (include "weir.fullname" .root) (first .args) -}}
{{- $metadata := dict "name" $name "labels" (include "weir.labels" .root | fromYaml) "annotations" .annotations -}}
{{- /* A ResourceQuota can require a CPU limit, and the gateway then has one too. */ -}}
{{- $limits := dict "memory" "64Mi" -}}
{{- if ((.root.Values.resources).limits).cpu }}{{ $_ := set $limits "cpu" "200m" }}{{ end -}}
{{- $resources := dict "requests" (dict "cpu" "10m" "memory" "16Mi") "limits" $limits -}}
{{- $container := printf "%s\nresources: %s" (include "weir.commandContainer" .root) (toJson $resources) -}}
{{- $pod := include "weir.commandPod" .root -}}
{{- $labels := merge (dict "app.kubernetes.io/name" $name "sidecar.istio.io/inject" "false") (.root.Values.podLabels | default dict) -}}
{{- /* The pod template of a Job is immutable, so a change needs a new name. */ -}}
{{- $job := printf "%s-%s" (trunc 57 $name) (print .root.Chart.Version $labels $container $pod | sha256sum | trunc 5) }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- toYaml $metadata | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- toYaml $metadata | nindent 2 }}
rules: {{- list .rule | toYaml | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}}
{{- if .root.Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  policyTypes: [Ingress]
  ingress: []
{{- end }}
---
apiVersion: batch/v1
kind: Job
{{- $_ := set .annotations "checkov.io/skip1" "CKV_K8S_38=The Job calls the API server." }}
metadata: {{- set $metadata "name" $job | toYaml | nindent 2 }}
spec:
  # Fail, before Helm's default timeout, if the pod cannot be created or its image cannot be pulled. Argo CD would wait forever.
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 60
  template:
    metadata:
      # A sidecar would keep the Job from completing.
      labels: {{ toJson $labels }}
      annotations: {linkerd.io/inject: disabled}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      containers:
        - name: weir
          args: {{ prepend .args "helm-hook" | toJson }}
          {{- $container | nindent 10 }}
      {{- $pod | nindent 6 }}
{{- end -}}

{{/*
How an upgrade with autoscaling keeps the replica count of the given live workload. Kubernetes resets a count that loses its last
owner, and a count in the manifest makes a rollback conflict with the autoscaler.

`omit`: the count has another owner. `job`: a Job must add one. `set`: without server-side apply, the manifest needs the count.
*/}}
{{- define "weir.replicasMethod" -}}
{{- $method := "set" -}}
{{- $shared := false -}}
{{- range (.metadata).managedFields -}}
{{- $owns := hasKey (dig "fieldsV1" "f:spec" dict .) "f:replicas" -}}
{{- if and (eq .manager "helm") (eq .operation "Apply") }}{{ $method = ternary "job" "omit" $owns }}
{{- else if $owns }}{{ $shared = true }}{{ end -}}
{{- end -}}
{{- ternary "omit" $method (and $shared (eq $method "job")) -}}
{{- end -}}
