# Protects an upstream: at most 10 requests per second and 5 at a time, from all clients and nodes together.
# Excess requests wait for up to five seconds instead of getting 429.
node_id: a

rules:
  - name: partner
    by: all
    rate: 10/second
    burst: 1
    concurrent: 5
    queue: {wait: 5s, requests_max: 200}

upstreams:
  - name: app
    targets: [http://127.0.0.1:9000]
