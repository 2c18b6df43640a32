# Weir configuration: https://github.com/weir-gateway/weir/blob/main/docs/configuration.md
# Pods hot reload this file within about a minute of `kubectl apply`. Some keys require `kubectl rollout restart`; see
# "Hot reload" in docs/operations.md. Running pods reject an invalid file, or one that changes such a key, but new pods
# always load it. Check the log after each change.
listen: 0.0.0.0:8000

# Listens on all addresses for probes and Prometheus, and therefore requires WEIR_ADMIN_TOKEN.
admin:
  listen: 0.0.0.0:8001

# The Deployment sets `cluster.id` to the namespace (WEIR_CLUSTER_ID), so installations count separately even if they share
# a Secret.
cluster:
  gossip: 0.0.0.0:7946
  # Headless Service that resolves to all pods.
  dns: weir-peers:7946
  key_file: /etc/weir/secret/gossip.key

# The Deployment sets `bounded.min_roster` to `all` (WEIR_MIN_ROSTER).
bounded:
  # Maximum clock skew. NTP normally keeps it far lower.
  skew: 2s
  # Safe because Kubernetes reuses a pod name only after the previous container has stopped.
  retire_on_restart: true
  # Reclaim a dead pod's share after this time. A network partition that lasts longer can exceed the limit. With `never`,
  # restarting the other pods while one is dead denies all requests until you run `weir roster forget`.
  forget_after: 10m

limits:
  # Fits the memory limit with ten pods. See "Sizing" in docs/kubernetes.md.
  max_keys: 400000

proxy:
  # Time for a cloud load balancer to stop sending traffic to a terminating pod.
  # Adjust `terminationGracePeriodSeconds` when you change it.
  drain_delay: 30s
  # Each worker uses up to one CPU. The default is one worker per host CPU.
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
