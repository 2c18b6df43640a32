# `helm test` passes if `weir status` has no urgent findings, other than those about the policies of tenants.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "weir.fullname" . }}-test
  # Different labels from the gateway pods, so that the Services do not select this pod.
  labels: {app.kubernetes.io/name: {{ include "weir.name" . }}-test, app.kubernetes.io/instance: {{ .Release.Name }}}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # Retry while the NetworkPolicy for the new pod takes effect.
  restartPolicy: OnFailure
  activeDeadlineSeconds: 60
  containers:
    - name: ask
      {{- if .Values.test.image }}
      image: {{ .Values.test.image }}
      args: [--silent, --show-error, --head, --max-time, "10", "http://{{ include "weir.fullname" . }}:{{ .Values.service.port }}/"]
      {{- else }}
      image: {{ include "weir.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args: [status, "--admin={{ include "weir.fullname" . }}-peers:8001"]
      env:
        - name: WEIR_ADMIN_TOKEN
          valueFrom: {secretKeyRef: {name: {{ include "weir.secret" . }}, key: admin-token}}
        {{- if .Values.gatewayApi.enabled }}
        {{- /* A finding about costs can concern the gateway's own rules, if one of them sets `hits`. */}}
        - name: WEIR_HELM_TEST_IGNORE
          value: policy-not-enforced{{ if not (contains "\"hits\":" (toJson .Values.config)) }},price-missing,cost-unreadable{{ end }}
        {{- end }}
      {{- end }}
      resources:
        requests: {cpu: 10m, memory: 16Mi}
        limits: {memory: 64Mi}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  enableServiceLinks: false
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    {{- if include "weir.namesIds" . }}
    runAsUser: 65532
    {{- end }}
    seccompProfile: {type: RuntimeDefault}
{{- if and .Values.networkPolicy.enabled (not .Values.test.image) }}
---
# Allows the test pod to reach the admin API during the test.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "weir.fullname" . }}-test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  podSelector:
    matchLabels: {{- include "weir.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: admin, protocol: TCP}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: {{ include "weir.name" . }}-test, app.kubernetes.io/instance: {{ .Release.Name }}}
{{- end }}
