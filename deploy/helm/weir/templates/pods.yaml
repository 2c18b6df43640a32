{{- $deployment := include "weir.deployment" . | fromYaml }}
{{- $statefulSet := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "weir.fullname" .) }}
{{- $hasClaims := and $statefulSet (has "snapshots" (include "weir.claims" $statefulSet | splitList " ")) }}
{{- $bounded := eq .Values.syncMode "bounded" }}
{{- $persistent := not (empty (include "weir.persistent" .)) }}
{{- $snapshot := include "weir.snapshot" . | fromYaml }}
{{- include "weir.checkSnapshot" . }}
{{- if eq (include "weir.kind" .) "StatefulSet" }}
{{- if and $deployment (kindIs "invalid" .Values.keepDeployment) }}
{{- include (ternary "weir.toBounded" "weir.toPersistent" $bounded) . | fail }}
{{- end }}
{{- if and $statefulSet (ne $persistent $hasClaims) }}
{{- include "weir.replaceStatefulSet" . | fail }}
{{- end }}
{{- else if and $hasClaims (not $deployment) }}
{{- include "weir.fromPersistent" . | fail }}
{{- end }}
{{- range $kind := include "weir.kinds" . | splitList " " }}
{{- $stateful := eq $kind "StatefulSet" }}
{{- /* A retained Deployment stays unchanged, unless the shared configuration makes it write snapshots. */}}
{{- $mounted := and $persistent (or $stateful $snapshot.configured) }}
{{- with $ }}
{{- $replicas := include "weir.replicasMethod" (ternary $statefulSet $deployment $stateful) }}
{{- if and .Values.autoscaling.enabled (eq $replicas "job") (include "weir.hasHooks" .) (eq $kind (include "weir.kind" .)) }}
{{- $resource := printf "%ss" (lower $kind) }}
{{- $name := include "weir.fullname" . }}
{{- $rule := dict "apiGroups" (list "apps") "resources" (list (print $resource "/scale")) "resourceNames" (list $name) "verbs" (list "get" "patch") }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- include "weir.job" (dict "root" . "args" (list "replicas" $resource $name) "rule" $rule "annotations" $hook) }}
{{- $replicas = "omit" }}
{{- end }}
---
apiVersion: apps/v1
kind: {{ $kind }}
metadata:
  name: {{ include "weir.fullname" . }}
  labels: {{- include "weir.labels" . | nindent 4 }}
spec:
  {{- if not .Values.autoscaling.enabled }}
  replicas: {{ .Values.replicas }}
  {{- else if ne $replicas "omit" }}
  {{- /* Keep the current replica count. Removing the field would reset it to 1. */}}
  {{- with ternary ($statefulSet | default $deployment) ($deployment | default $statefulSet) $stateful }}
  replicas: {{ .spec.replicas }}
  {{- end }}
  {{- end }}
  selector:
    matchLabels: {{- include "weir.selector" . | nindent 6 }}
  {{- if $stateful }}
  serviceName: {{ include "weir.fullname" . }}-peers
  # Start all pods together so that they can form a roster. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  {{- if $bounded }}
  # Wait for a new one-minute window, so that each new pod has a share before the next pod stops.
  minReadySeconds: 65
  {{- end }}
  {{- if $persistent }}
  volumeClaimTemplates:
    - metadata: {name: snapshots}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size | default "1Gi" }}}
  {{- end }}
  {{- else }}
  # A new pod loads the cluster's counters and becomes ready before an old pod stops.
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  {{- end }}
  template:
    metadata:
      labels:
        {{- include "weir.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # Triggers a rolling update when a setting that cannot be hot reloaded changes.
        checksum/fixed: {{ include "weir.fixed" . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      containers:
        - name: weir
          image: {{ include "weir.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - run
            - --sync-mode={{ if or $stateful (not $bounded) }}{{ .Values.syncMode }}{{ else }}{{ include "weir.keptMode" . }}{{ end }}
            - --config=/etc/weir/config/weir.yaml
          env:
            {{- include "weir.env" . | nindent 12 }}
            {{- if and $mounted (not $snapshot.path) (not $snapshot.indirect) }}
            - name: WEIR_SNAPSHOT
              value: {{ include "weir.volumePath" . }}/counts
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: http, containerPort: 8000}
            - {name: admin, containerPort: 8001}
            - {name: gossip, containerPort: 7946, protocol: UDP}
            {{- if .Values.ratelimit.enabled }}
            - {name: ratelimit, containerPort: 8081}
            {{- end }}
            {{- if (.Values.forwardAuth).enabled }}
            - {name: forward-auth, containerPort: 8002}
            {{- end }}
            {{- range .Values.extraPorts }}
            - {name: {{ .name }}, containerPort: {{ .containerPort }}}
            {{- end }}
          # Unlike /readyz, /servingz stays 200 while the pod drains. Kubernetes removes a terminating pod from Services anyway, but
          # forwards late traffic from external load balancers only while the pod is ready.
          readinessProbe:
            httpGet: {path: /servingz, port: admin}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          livenessProbe:
            httpGet: {path: /livez, port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/weir/config, readOnly: true}
            - {name: secret, mountPath: /etc/weir/secret, readOnly: true}
            {{- if .Values.gatewayApi.enabled }}
            - {name: objects, mountPath: /run/weir}
            {{- end }}
            {{- if $mounted }}
            - {name: snapshots, mountPath: {{ include "weir.volumePath" . }}}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ include "weir.fullname" . }}}
        - name: secret
          secret:
            secretName: {{ include "weir.secret" . }}
            items: [{key: gossip.key, path: gossip.key}]
        {{- if .Values.gatewayApi.enabled }}
        # Memory-backed, because the resource cache contains Secrets.
        - name: objects
          emptyDir: {medium: Memory, sizeLimit: 64Mi}
        {{- end }}
        {{- if and $mounted (not $stateful) }}
        - {name: snapshots, emptyDir: {}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      terminationGracePeriodSeconds: {{ include "weir.gracePeriod" . }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "weir.selector" . | nindent 14 }}
          # A rollout spreads the new pods, wherever the old ones are.
          matchLabelKeys: [pod-template-hash]
      {{- if .Values.gatewayApi.enabled }}
      serviceAccountName: {{ include "weir.fullname" . }}
      {{- end }}
      automountServiceAccountToken: {{ .Values.gatewayApi.enabled }}
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        {{- if include "weir.namesIds" . }}
        runAsUser: 65532
        runAsGroup: 65532
        {{- end }}
        {{- if and $persistent $stateful }}
        # Makes a new volume writable, without changing the mode of existing files at each start.
        {{- if include "weir.namesIds" . }}
        fsGroup: 65532
        {{- end }}
        fsGroupChangePolicy: OnRootMismatch
        {{- end }}
        seccompProfile: {type: RuntimeDefault}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- /* Zones use an affinity, because a node without a zone label would be ignored by all spread constraints. */}}
      {{- $zone := dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" (dict "matchLabels" (include "weir.selector" . | fromYaml)) }}
      {{- $affinity := deepCopy (.Values.affinity | default dict) }}
      {{- $apart := $affinity.podAntiAffinity | default dict }}
      {{- $preferred := "preferredDuringSchedulingIgnoredDuringExecution" }}
      {{- $terms := append (get $apart $preferred | default list) (dict "weight" 1 "podAffinityTerm" $zone) }}
      affinity: {{- set $affinity "podAntiAffinity" (set $apart $preferred $terms) | toYaml | nindent 8 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
{{- end }}
{{- end }}
