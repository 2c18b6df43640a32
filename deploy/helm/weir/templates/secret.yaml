{{- if not .Values.secret.existing }}
{{- $name := include "weir.secret" . }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- /* With cluster access, even a list without items is not empty. */}}
{{- if and (include "weir.hasHooks" .) (not (or $old (lookup "v1" "Secret" .Release.Namespace ""))) }}
{{- /* Keys that are rendered without cluster access would replace the live ones, so a Job generates them in the cluster. */}}
{{- $rule := dict "apiGroups" (list "") "resources" (list "secrets") "resourceNames" (list $name) "verbs" (list "get" "create" "patch") }}
{{- include "weir.job" (dict "root" . "args" (list "secret" $name) "rule" $rule "annotations" (dict "argocd.argoproj.io/hook" "PreSync")) }}
{{- else }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "weir.labels" . | nindent 4 }}
  {{- if include "weir.persistent" . }}
  # The volumes outlive the release, and their snapshots load only with the same identity secret.
  annotations: {helm.sh/resource-policy: keep}
  {{- end }}
type: Opaque
data:
  {{- range list "gossip.key" "identity-secret" "admin-token" "ratelimit-token" }}
  {{ . }}: {{ get $old . | default (randBytes 32 | b64enc) }}
  {{- end }}
{{- end }}
{{- end }}
