{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "weir.fullname" . }}
  labels: {{- include "weir.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "weir.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: http, protocol: TCP}
        {{- range .Values.extraPorts }}
        - {port: {{ .name }}, protocol: TCP}
        {{- end }}
    {{- if .Values.gatewayApi.enabled }}
    # Each Gateway port maps to a dedicated pod port in this range.
    - ports: [{port: 10000, endPort: 32767, protocol: TCP}]
    {{- end }}
    - ports: [{port: gossip, protocol: UDP}]
      from:
        - podSelector:
            matchLabels: {{- include "weir.selector" . | nindent 14 }}
    - ports: [{port: admin, protocol: TCP}]
      from:
        - namespaceSelector:
            matchLabels: {{- toYaml .Values.networkPolicy.adminNamespaceLabels | nindent 14 }}
    {{- if (.Values.forwardAuth).enabled }}
    - ports: [{port: forward-auth, protocol: TCP}]
    {{- end }}
    {{- if .Values.ratelimit.enabled }}
    - ports: [{port: ratelimit, protocol: TCP}]
    {{- end }}
{{- end }}
