{{- if not .Values.secret.existing }}
{{- $name := include "weir.secret" . }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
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
