# Client traffic.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "weir.fullname" . }}
  labels: {{- include "weir.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.service.externalTrafficPolicy }}
  {{- end }}
  {{- with .Values.service.loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  {{- if eq .Values.service.type "LoadBalancer" }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  selector: {{- include "weir.selector" . | nindent 4 }}
  ports:
    - {name: http, port: {{ .Values.service.port }}, targetPort: http}
    {{- range .Values.extraPorts }}
    {{- if .servicePort }}
    - {name: {{ .name }}, port: {{ .servicePort }}, targetPort: {{ .name }}}
    {{- end }}
    {{- end }}
---
# Headless Service for peer discovery. List only the gossip port: pods contact peers on every port that DNS returns.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "weir.fullname" . }}-peers
  labels: {{- include "weir.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Pods must discover each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {{- include "weir.selector" . | nindent 4 }}
  ports:
    - {name: gossip, port: 7946, targetPort: gossip, protocol: UDP}
{{- if .Values.ratelimit.enabled }}
---
# Separate from the public Service, because callers of the rate limit service can consume any client's limit.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "weir.fullname" . }}-ratelimit
  labels: {{- include "weir.labels" . | nindent 4 }}
spec:
  type: ClusterIP
  selector: {{- include "weir.selector" . | nindent 4 }}
  ports:
    - {name: ratelimit, port: 8081, targetPort: ratelimit}
{{- end }}
{{- if (.Values.forwardAuth).enabled }}
---
# Separate from the public Service, because a forward auth request names its own client address.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "weir.fullname" . }}-forward-auth
  labels: {{- include "weir.labels" . | nindent 4 }}
spec:
  type: ClusterIP
  selector: {{- include "weir.selector" . | nindent 4 }}
  ports:
    - {name: forward-auth, port: 8002, targetPort: forward-auth}
{{- end }}
