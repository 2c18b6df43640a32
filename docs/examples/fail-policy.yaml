# Fail open or fail closed in bounded mode. These settings apply when a node has no share of a window (after
# startup, or while a member is missing) or its counter table is full.
node_id: a

sync:
  mode: bounded
bounded:
  min_roster: all

rules:
  # Fail closed: never exceed the limit.
  - name: payments
    route: payments
    windows: [3/hour]
    when_without_share: deny
    overflow: deny
  # Fail open: prefer availability.
  - name: pages
    route: pages
    windows: [3/hour]
    when_without_share: local
    overflow: allow

upstreams:
  - name: app
    targets: [http://127.0.0.1:9000]

routing: {tolerant_upstreams: true}  # Restrictions also cover other letter case, a trailing slash and HEAD.
routes:
  - name: payments
    path_prefix: /pay
    upstream: app
  - name: pages
    upstream: app
