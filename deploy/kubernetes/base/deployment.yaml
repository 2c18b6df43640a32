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
    # A new pod loads the cluster's counters and becomes ready before an old pod stops.
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app.kubernetes.io/name: weir}
    spec:
      containers:
        - name: weir
          image: weir
          # Overlays patch --sync-mode by its position in this list.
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
            # In bounded mode, a new cluster waits for all pods. Not in the configuration file, which older pods would reject.
            - name: WEIR_MIN_ROSTER
              value: all
          ports:
            - {name: http, containerPort: 8000}
            - {name: admin, containerPort: 8001}
            - {name: gossip, containerPort: 7946, protocol: UDP}
          # A pod is ready once it has loaded the cluster's counters.
          # Unlike /readyz, /servingz stays 200 while the pod drains. Kubernetes removes a terminating pod from Services anyway, but
          # forwards late traffic from external load balancers only while the pod is ready.
          readinessProbe:
            httpGet: {path: /servingz, port: admin}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # Checks only that the process responds, independent of its peers.
          livenessProbe:
            httpGet: {path: /livez, port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            # No CPU limit: throttling delays both responses and counter replication.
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
      # Covers `proxy.drain_delay` (30 s), `proxy.drain_timeout` (10 s), and the final snapshot and counter handoff (9 s).
      terminationGracePeriodSeconds: 50
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: weir}}
          # A rollout spreads the new pods, wherever the old ones are.
          matchLabelKeys: [pod-template-hash]
      # Zones use an affinity, because a node without a zone label would be ignored by all spread constraints.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 1
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector: {matchLabels: {app.kubernetes.io/name: weir}}
      automountServiceAccountToken: false
      # Service link variables such as WEIR_PORT would look like Weir settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
