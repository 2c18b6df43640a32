# Default values, validated by values.schema.json. See docs/kubernetes.md.

# Sync mode. `local`: each pod counts separately, so N pods admit N times the limit. `gossip`: one cluster-wide limit.
# `bounded`: the limit is never exceeded, even during failures; uses a StatefulSet. A mode that was set with `weir mode` overrides
# this value until all pods have stopped.
syncMode: gossip

# Keep quotas, usage, bans and client limits when all pods stop. Uses a StatefulSet with one volume per pod, mounted at
# /var/lib/weir. The volumes and the generated Secret, which is needed to load them, outlive `helm uninstall`.
persistence:
  enabled: false
  # Empty uses the cluster's default. Kubernetes rejects later changes to the class and the size; resize the claims instead.
  storageClass: ""
  size: 1Gi

# Migration from the Deployment to a StatefulSet, for `bounded` or `persistence`. Upgrade with `true` to run both workloads, then
# with `false` once the new pods are ready. For `bounded`, run `weir mode bounded` first, and wait until the new pods have shares.
# If unset, an upgrade that finds a Deployment fails with these instructions. Tools that render charts without cluster access,
# such as Argo CD, cannot perform that check. To disable `persistence`, also upgrade with `true` first.
keepDeployment: null

# Listen on IPv6 as well as IPv4. Required for IPv6-only and IPv6-first pods. Does not change addresses set in `config`.
ipv6: false

# Let OpenShift assign the user and group IDs of all pods, as its restricted profile requires. Otherwise they are 65532. If unset,
# the chart detects OpenShift by its API, which `helm template` cannot do.
openshift: null

# Weir configuration; accepts any key in docs/configuration.md. Rules, routes and upstreams are hot reloaded within about a
# minute. Changing a key that requires a restart triggers a rolling update.
config:
  bounded:
    # `min_roster` is `all` unless you set it here, or the StatefulSet has one replica.
    skew: 2s
    retire_on_restart: true
    # Reclaim a dead pod's share after this time. A network partition that lasts longer can exceed the limit. With `never`,
    # restarting the other pods while one is dead denies all requests until you run `weir roster forget`.
    forget_after: 10m
  limits:
    # Fits the memory limit with ten pods. See "Sizing" in docs/kubernetes.md.
    max_keys: 400000
  proxy:
    # Time for a cloud load balancer to stop sending traffic to a terminating pod.
    drain_delay: 30s
    workers: 2
  rules:
    - name: per-client
      by: ip
      windows: [5/minute]
  upstreams:
    - name: echo
      targets: ["http://echo"]
  reload:
    interval: 5s
  log:
    json: true

secret:
  # Name of an existing Secret with the keys `gossip.key`, `identity-secret`, `admin-token` and, if `ratelimit` is enabled,
  # `ratelimit-token`. If empty, the chart generates a Secret and preserves it across upgrades. Under `helm template` and
  # Argo CD, a Job generates it in the cluster.
  existing: ""

image:
  repository: weir
  # Defaults to the chart's `appVersion`.
  tag: ""
  # Image digest (`sha256:...`). Overrides the tag.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

replicas: 3

autoscaling:
  # Create a HorizontalPodAutoscaler. Overrides `replicas`. To disable it again, Helm 4 needs `--force-conflicts`.
  enabled: false
  minReplicas: 3
  maxReplicas: 10
  # Percentage of the CPU request. May exceed 100, because there is no CPU limit.
  targetCpuUtilization: 200
  # Scaling behavior of the HorizontalPodAutoscaler, such as `{scaleDown: {stabilizationWindowSeconds: 600}}`.
  behavior: {}

resources:
  requests: {cpu: 250m, memory: 256Mi}
  # No CPU limit: throttling delays both responses and counter replication.
  # For 100,000 consumers, add 256Mi. See "Sizing" in docs/kubernetes.md.
  limits: {memory: 512Mi}

service:
  type: LoadBalancer
  # `Local` preserves the client IP address for rate limiting. Ignored for type ClusterIP.
  externalTrafficPolicy: Local
  loadBalancerClass: ""
  # Allowed client CIDRs, such as `[192.0.2.0/24]`. Empty allows all. Type LoadBalancer only.
  loadBalancerSourceRanges: []
  annotations: {}
  port: 80

# Ports for additional listeners in `config.listen`, such as `{name: https, containerPort: 8443, servicePort: 443}`.
extraPorts: []

# Rate limit service for Envoy, nginx and applications (docs/ratelimit-service.md), on port 8081 of a ClusterIP Service.
# Define Envoy domains in `config.ratelimit.domains`. Callers authenticate with the Secret's `ratelimit-token`.
ratelimit:
  enabled: false

# Forward auth for Traefik, Caddy, HAProxy and nginx (docs/keep-your-proxy.md), on port 8002 of a ClusterIP Service. Adds the
# listener, unless `config.listen` has that port. Requires `config.proxy.trusted_proxies`.
forwardAuth:
  enabled: false

# Gateway API and Ingress controller (docs/gateway-api.md). Requires the Gateway API CRDs. The Services created for Gateways use
# the `service` values.
gatewayApi:
  enabled: false
  # Namespaces to watch. Also restricts RBAC permissions, including Secret access. Empty watches all namespaces.
  namespaces: []
  # Also serve the resources of these controllers: `kong`, `nginx`. Stop those controllers first, or enable `trial`.
  takeOver: []
  # Run alongside another controller: create Weir's own Services (by default load balancers) and Events, but write no status.
  trial: false
  # Name of the GatewayClass and IngressClass to create. Leave empty to use existing classes, whose controller name must be
  # weir-gateway.github.io/NAMESPACE/NAME (the release namespace and the Deployment name).
  className: weir

# Create an HTTPRoute to Weir from a Gateway managed by another controller.
httpRoute:
  enabled: false
  parentRefs: []
  hostnames: []

networkPolicy:
  enabled: true
  # Labels of the namespaces that may access the admin port.
  adminNamespaceLabels: {weir/admin: allowed}

disruptionBudget:
  enabled: true

# ServiceMonitor for the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  # Also create a PrometheusRule. The alerts cover all Weir clusters that a Prometheus scrapes, so enable them in one release only.
  alerts: true
  # Labels that match your Prometheus selectors. For kube-prometheus-stack, set `release` to its Helm release name.
  labels: {}

# If unset or 50, `config.proxy.drain_delay` + `drain_timeout` + 10 s for the final snapshot and counter handoff, and at least 50.
terminationGracePeriodSeconds: null

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
# Applies in addition to the pods' preference for different nodes and zones.
affinity: {}
priorityClassName: ""
# Additional environment variables, volumes and mounts for the Weir container, for example for certificates.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

nameOverride: ""
fullnameOverride: ""

test:
  # `helm test` runs `weir check` and `weir status` in the Weir image. Set a curl image to replace the latter with a client request.
  image: ""
