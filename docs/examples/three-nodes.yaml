# Shared configuration for three hosts. Each node takes its host's name as its ID.
#
#   weir run --config three-nodes.yaml
#
# Generate `key_file` once with `weir keygen` and copy it to every node. Set WEIR_IDENTITY_SECRET
# to the same long random string on every node.
listen: 0.0.0.0:8000

admin:
  # For a load balancer to reach /readyz, set WEIR_ADMIN=0.0.0.0:8001 and WEIR_ADMIN_TOKEN.
  listen: 127.0.0.1:8001

cluster:
  id: shop
  gossip: 0.0.0.0:7946
  # Host names or addresses. A node ignores its own, so all nodes can use the same list.
  seeds: [weir-1:7946, weir-2:7946, weir-3:7946]
  key_file: /etc/weir/gossip.key

sync:
  mode: gossip
  # With fewer nodes, `weir status` reports the seeds that do not answer.
  min_replicas: 3

rules:
  - name: per-client
    by: ip
    windows: [100/minute, 2000/hour]

upstreams:
  - name: app
    targets:
      - http://10.0.1.1:9000
      - http://10.0.1.2:9000

proxy:
  # The load balancer's network.
  trusted_proxies: [10.0.2.0/24]

log:
  json: true
