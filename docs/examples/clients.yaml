# Real client IP addresses behind a TCP load balancer (PROXY protocol) and a CDN (Forwarded header).
node_id: a

listen:
  # For the CDN.
  - 127.0.0.1:8000
  # For the TCP load balancer.
  - address: 127.0.0.1:8002
    proxy_protocol: true

proxy:
  # List only the load balancer and the CDN. This example uses loopback for both.
  trusted_proxies: [127.0.0.1, "::1"]
  client_ip_header: forwarded

limits:
  # The default is /64, but some providers assign a /56 to each customer.
  ipv6_prefix: 56

rules:
  - name: per-client
    by: ip
    windows: [2/minute]

upstreams:
  - name: app
    targets: [http://127.0.0.1:9000]
