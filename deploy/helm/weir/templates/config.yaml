apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "weir.fullname" . }}
  labels: {{- include "weir.labels" . | nindent 4 }}
data:
  {{- /* A single pod would deny requests until the next window after each restart, and has no peer to wait for. */}}
  {{- if or .Values.autoscaling.enabled (ne (int .Values.replicas) 1) }}
  WEIR_MIN_ROSTER: all
  {{- end }}
  weir.yaml: |
    {{- include "weir.config" . | nindent 4 }}
