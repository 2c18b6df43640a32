apiVersion: apps/v1
kind: Deployment
metadata:
  name: weir
  labels: {app.kubernetes.io/name: weir}
spec:
  replicas: 3
  selector:
    matchLabels: {app.kubernetes.io/name: weir}
  strategy:
    type: RollingUpdate
    # A new pod is ready, and so knows the counts, before an old one stops.
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app.kubernetes.io/name: weir}
    spec:
      containers:
        - name: weir
          image: weir
          # The overlays change the first flag.
          args:
            - run
            - --sync-mode=gossip
            - --config=/etc/weir/config/weir.yaml
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: WEIR_CLUSTER_ID
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: WEIR_IDENTITY_SECRET
              valueFrom: {secretKeyRef: {name: weir, key: identity-secret}}
            - name: WEIR_ADMIN_TOKEN
              valueFrom: {secretKeyRef: {name: weir, key: admin-token}}
          ports:
            - {name: http, containerPort: 8000}
            - {name: admin, containerPort: 8001}
            - {name: gossip, containerPort: 7946, protocol: UDP}
          # Ready is who knows the counts. Unlike /readyz, this stays so while a pod that was told to stop serves on: Kubernetes
          # sends it nobody new anyway, but drops what a load balancer still sends to its machine once it is not ready.
          readinessProbe:
            httpGet: {path: /servingz, port: admin}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # Says only that the process answers, whatever its peers do.
          livenessProbe:
            httpGet: {path: /livez, port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            # No limit of processor time: a gateway that is throttled answers late, and counts late.
            requests: {cpu: 250m, memory: 256Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/weir/config, readOnly: true}
            - {name: secret, mountPath: /etc/weir/secret, readOnly: true}
      volumes:
        - name: config
          configMap: {name: weir}
        - name: secret
          secret:
            secretName: weir
            items: [{key: gossip.key, path: gossip.key}]
      # To serve on after SIGTERM (proxy.drain_delay, 30 s), to finish requests (proxy.drain_timeout, 10 s), and to save and
      # hand over counts (9 s).
      terminationGracePeriodSeconds: 50
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: weir}}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: weir}}
      automountServiceAccountToken: false
      # Variables such as WEIR_PORT that Kubernetes makes of Services would only look like settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
