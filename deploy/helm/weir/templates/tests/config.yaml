{{- define "weir.configTest" -}}
{{- /* Other types of volumes may not be attachable to a second pod, so their files are not checked. */ -}}
{{- $volumes := list -}}
{{- $skipsFiles := false -}}
{{- range .Values.extraVolumes -}}
{{- $isShared := not (empty (pick . "configMap" "secret" "projected" "downwardAPI" "emptyDir")) -}}
{{- $volumes = ternary . (dict "name" .name "emptyDir" dict) $isShared | append $volumes -}}
{{- $skipsFiles = or $skipsFiles (not $isShared) -}}
{{- end -}}
{{- $snapshot := include "weir.snapshot" . | fromYaml -}}
activeDeadlineSeconds: 240
automountServiceAccountToken: false
containers:
  - name: check
    args: [check, --sync-mode={{ .Values.syncMode }}, --config=/etc/weir/config/weir.yaml{{ if $skipsFiles }}, --skip-files{{ end }}]
    env:
      {{- include "weir.env" . | nindent 6 }}
      {{- if and (include "weir.persistent" .) (not $snapshot.path) (not $snapshot.indirect) }}
      - {name: WEIR_SNAPSHOT, value: {{ include "weir.volumePath" . }}/counts}
      {{- end }}
      {{- with .Values.extraEnv }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
    volumeMounts:
      - {name: config, mountPath: /etc/weir/config, readOnly: true}
      - {name: secret, mountPath: /etc/weir/secret, readOnly: true}
      {{- if .Values.gatewayApi.enabled }}
      - {name: test-state, mountPath: /run/weir}
      {{- end }}
      {{- if include "weir.persistent" . }}
      - {name: test-state, mountPath: {{ include "weir.volumePath" . }}}
      {{- end }}
      {{- with .Values.extraVolumeMounts }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
    resources: {{- toYaml .Values.resources | nindent 6 }}
    {{- include "weir.commandContainer" . | nindent 4 }}
volumes:
  - {name: config, configMap: {name: {{ include "weir.fullname" . }}}}
  - {name: secret, secret: {secretName: {{ include "weir.secret" . }}, items: [{key: gossip.key, path: gossip.key}]}}
  - {name: test-state, emptyDir: {}}
  {{- with $volumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{ include "weir.commandPod" . }}
{{- end -}}
{{- $spec := include "weir.configTest" . -}}
# `helm test` fails if a new pod would reject the configuration. Running pods keep their previous one, and appear healthy.
apiVersion: v1
kind: Pod
metadata:
  # A pod is immutable, so `kubectl apply` needs a new name after a change.
  name: {{ include "weir.fullname" . }}-check-{{ sha256sum $spec | trunc 5 }}
  labels: {app.kubernetes.io/name: {{ include "weir.name" . }}-check, app.kubernetes.io/instance: {{ .Release.Name }}}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-weight: "-2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec: {{- $spec | nindent 2 }}
