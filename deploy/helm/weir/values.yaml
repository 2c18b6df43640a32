# What `helm install` takes unless you say otherwise. values.schema.json checks what you say.

# How the pods keep a limit together. `local`: each counts alone, N pods let N times the limit through. `gossip`: one limit.
# `bounded`: never more than the limit, whatever fails; the pods are a StatefulSet then.
syncMode: gossip

# The way from another mode to `bounded`, whose StatefulSet would else replace the Deployment at once, and deny every request
# until its pods have shares. First `weir mode bounded` in a pod; then `true` keeps the Deployment beside the StatefulSet; once
# the new pods have shares, `false` removes it. Unset, an upgrade that finds a Deployment stops and says so. Argo CD and others
# that render charts without a cluster at hand cannot find it.
keepDeployment: null

# Listen on IPv6, too: for clusters whose pods have IPv6 addresses, alone or first. Addresses in `config` stay as they are.
ipv6: false

# What the gateways do: any key of docs/configuration.md. A changed rule, route or upstream takes effect while the pods run,
# within about a minute; where another key changes, the upgrade replaces the pods.
config:
  bounded:
    skew: 2s
    retire_on_restart: true
    # A pod that is gone for good gives up its share after so long. Bounded mode then assumes that no cut of the network lasts
    # longer; without it, one dead pod and a restart of the others deny everything until `weir roster forget`.
    forget_after: 10m
  limits:
    # What fits into `resources.limits.memory` with ten pods: docs/kubernetes.md, Size.
    max_keys: 400000
  proxy:
    # So long may a cloud's load balancer go on sending clients to a machine whose pod stops.
    # `terminationGracePeriodSeconds` goes with it.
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
  # A Secret of yours with `gossip.key`, `identity-secret` and `admin-token`, and for `ratelimit` with `ratelimit-token`.
  # Without it the chart makes one, and keeps its keys at an upgrade. Name yours where charts are rendered without a cluster at hand, as Argo CD does: there the chart
  # would make new keys each time.
  existing: ""

image:
  repository: weir
  # The chart's `appVersion` unless given.
  tag: ""
  # Goes before the tag: `sha256:…`.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

replicas: 3

autoscaling:
  # Takes the place of `replicas`.
  enabled: false
  minReplicas: 3
  maxReplicas: 10
  # In percent of the processor time that pods request, of which they may use more.
  targetCpuUtilization: 200

resources:
  requests: {cpu: 250m, memory: 256Mi}
  # No limit of processor time: a gateway that is throttled answers late, and counts late.
  limits: {memory: 512Mi}

service:
  type: LoadBalancer
  # `Local` keeps the client's address, which rules count by. Ignored for a ClusterIP.
  externalTrafficPolicy: Local
  loadBalancerClass: ""
  # Who may call, such as `[192.0.2.0/24]`; anybody unless given. For a LoadBalancer alone.
  loadBalancerSourceRanges: []
  annotations: {}
  port: 80

# More ports that `config.listen` opens, such as one with TLS: `{name: https, containerPort: 8443, servicePort: 443}`.
extraPorts: []

# The limits as a service inside the cluster, for Envoy, nginx and programs (docs/ratelimit-service.md): a Service of its own at
# port 8081. What Envoy may ask for is `config.ratelimit.domains`; callers need the Secret's `ratelimit-token`.
ratelimit:
  enabled: false

# Serves the cluster's Gateways, routes and Ingresses (docs/kubernetes.md). The cluster needs the CRDs of Gateway API. The Services of the
# Gateways are as `service` says.
gatewayApi:
  enabled: false
  # The only namespaces whose objects count; all unless given. Then the pods read no others, nor their Secrets.
  namespaces: []
  # Other controllers whose objects this release serves as well: `kong`, `nginx`. They should not run any more.
  takeOver: []
  # The GatewayClass and IngressClass that are made, whose objects this release serves. Empty: none, since there are
  # some, with the controller weir-gateway.github.io/NAMESPACE/NAME, by the release's namespace and the name of its Deployment.
  className: weir

# A route of Gateway API that leads here, from a Gateway that another controller serves.
httpRoute:
  enabled: false
  parentRefs: []
  hostnames: []

networkPolicy:
  enabled: true
  # Which namespaces may call the admin API, by their labels.
  adminNamespaceLabels: {weir/admin: allowed}

disruptionBudget:
  enabled: true

# Has the Prometheus operator scrape every gateway.
serviceMonitor:
  enabled: false
  interval: 15s
  # The alerts, too, as a PrometheusRule. They are for all gateways that a Prometheus scrapes: one release with them suffices.
  alerts: true
  # Labels that your Prometheus selects monitors and alerts by. With kube-prometheus-stack `release`, the name of that release.
  labels: {}

# Time to serve on after SIGTERM (`proxy.drain_delay`, 30 s), to finish requests (`proxy.drain_timeout`, 10 s), and to save and
# hand over counts (9 s).
terminationGracePeriodSeconds: 50

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# Variables, volumes and mounts of the gateway's container, for example for certificates.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

nameOverride: ""
fullnameOverride: ""

test:
  # `helm test` runs `weir status` in Weir's own image. With an image of curl here, it calls the gateways as a client instead.
  image: ""
