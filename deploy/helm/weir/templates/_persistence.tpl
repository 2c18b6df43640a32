{{/* Not empty if persistence is enabled. The section is missing after `helm upgrade --reuse-values` from chart 0.4.0. */}}
{{- define "weir.persistent" -}}
{{- if (.Values.persistence).enabled }}true{{ end -}}
{{- end -}}

{{/* Mount path of the persistent volume. */}}
{{- define "weir.volumePath" -}}
/var/lib/weir
{{- end -}}

{{/* Snapshot settings in the values: `configured` if there are any, and `path` unless it is unset or known only in the pod. */}}
{{- define "weir.snapshot" -}}
{{- $section := ((.Values.config).limits).snapshot -}}
{{- $snapshot := dict "configured" (not (kindIs "invalid" $section)) "key" "config.limits.snapshot.path" -}}
{{- if kindIs "map" $section }}{{ $_ := set $snapshot "path" ($section.path | default "" | toString) }}{{ end -}}
{{- range .Values.extraEnv -}}
{{- if and (eq .name "WEIR_SNAPSHOT") (or .value .valueFrom) -}}
{{- $snapshot = dict "configured" true "key" "WEIR_SNAPSHOT in extraEnv" "path" .value "indirect" (not .value) -}}
{{- end -}}
{{- end -}}
{{- toYaml $snapshot -}}
{{- end -}}

{{/* Not empty if a pod without persistence can write to `.directory`. The root file system is read-only. */}}
{{- define "weir.writable" -}}
{{- $volumes := dict -}}
{{- range .Values.extraVolumes }}{{ $_ := set $volumes .name . }}{{ end -}}
{{- if or (eq .directory "/dev/shm") (and .Values.gatewayApi.enabled (eq .directory "/run/weir")) }}true{{ end -}}
{{- range .Values.extraVolumeMounts -}}
{{- $volume := get $volumes .name | default dict -}}
{{- $mount := clean (.mountPath | default "") -}}
{{- $readOnly := or .readOnly ($volume.persistentVolumeClaim).readOnly (pick $volume "configMap" "secret" "projected" "downwardAPI") -}}
{{- /* A new volume has no subdirectories. */ -}}
{{- $below := and (hasPrefix (printf "%s/" $mount) $.directory) (not (pick $volume "emptyDir" "ephemeral")) -}}
{{- if and (not $readOnly) (or (eq $mount $.directory) $below) }}true{{ end -}}
{{- end -}}
{{- end -}}

{{/* Fails if the pods could not write snapshots, or would write them outside the persistent volume. */}}
{{- define "weir.checkSnapshot" -}}
{{- $snapshot := include "weir.snapshot" . | fromYaml -}}
{{- $directory := dir ($snapshot.path | default "") -}}
{{- $volume := include "weir.volumePath" . -}}
{{- if and $snapshot.path (or (hasSuffix "/" $snapshot.path) (eq (clean $snapshot.path) $volume)) -}}
{{- printf "%s (%s) is a directory. Set it to a file, such as %s/counts." $snapshot.key $snapshot.path $volume | fail -}}
{{- else if include "weir.persistent" . -}}
{{- if and $snapshot.path (ne $directory $volume) -}}
{{- printf "%s (%s) must be a file directly in %s, the persistent volume. Remove it to use %[3]s/counts." $snapshot.key $snapshot.path $volume | fail -}}
{{- end -}}
{{- else if and $snapshot.configured (not $snapshot.indirect) (not (include "weir.writable" (dict "Values" .Values "directory" $directory))) -}}
{{- printf "%s (%s) is not in the directory of a writable volume. Set persistence.enabled=true and remove the path, or mount a volume there with extraVolumes and extraVolumeMounts." $snapshot.key ($snapshot.path | default "not set") | fail -}}
{{- end -}}
{{- end -}}

{{/* Error message for a one-step migration from a Deployment to persistence. */}}
{{- define "weir.toPersistent" -}}
persistence replaces the Deployment with a StatefulSet. Doing this in one step would lose all counts if the volumes take long to attach. Instead:
  1. repeat this upgrade with --set keepDeployment=true to start the new pods alongside the old ones
  2. wait for them: kubectl -n {{ .Release.Namespace }} rollout status statefulset/{{ include "weir.fullname" . }}
  3. repeat it with --set keepDeployment=false
{{- end -}}

{{/* Error message for a one-step migration from persistence to a Deployment. */}}
{{- define "weir.fromPersistent" -}}
disabling persistence replaces the StatefulSet with a Deployment. Doing this in one step would lose all counts if the new pods take long to start. Instead:
  1. upgrade with --set persistence.enabled=true --set keepDeployment=true to start the new pods alongside the old ones
  2. wait for them: kubectl -n {{ .Release.Namespace }} rollout status deployment/{{ include "weir.fullname" . }}
  3. upgrade with --set persistence.enabled=false --set keepDeployment=null
{{- end -}}

{{/* Error message for adding volumes to a running StatefulSet, or removing them. */}}
{{- define "weir.replaceStatefulSet" -}}
{{- $name := include "weir.fullname" . -}}
Kubernetes cannot add volume claims to a StatefulSet or remove them. To change persistence.enabled while the pods keep running:
  1. kubectl -n {{ .Release.Namespace }} delete statefulset {{ $name }} --cascade=orphan
  2. repeat this upgrade{{ if .Values.autoscaling.enabled }} with --set autoscaling.enabled=false and with `replicas` set to the number of pods; enable autoscaling again afterward{{ end }}
  3. delete the pods one at a time, starting with {{ $name }}-0; wait until each replacement is ready and, in bounded mode, has a share
{{- end -}}

{{/* Space-separated names of the volume claim templates of a StatefulSet. */}}
{{- define "weir.claims" -}}
{{- range .spec.volumeClaimTemplates }}{{ .metadata.name }} {{ end -}}
{{- end -}}
