# Brute-force protection: five failed logins per IP address in 15 minutes. Successful logins are not counted.
# The upstream checks the password here. On a route with `auth` or `external_auth`, the same rule counts their failures too.
node_id: a

rules:
  - name: failed-logins
    route: login
    windows: [5/15m]
    hits:
      statuses: [401, 403]
    denied:
      message: Too many failed logins. Try again later.

upstreams:
  - name: app
    targets: [http://127.0.0.1:9000]

routing: {tolerant_upstreams: true}  # Restrictions also cover other letter case, a trailing slash and HEAD.
routes:
  - name: login
    # Many frameworks also serve /login/, and Rails serves /login.json.
    matches:
      - {path_prefix: /login, methods: [POST]}
      - {path_starts_with: /login., methods: [POST]}
    upstream: app
  - name: app
    upstream: app
