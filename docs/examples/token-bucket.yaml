# A token bucket per IP address: bursts of 20 requests, and 2 per second in the long run.
# A client that is denied 20 times within a minute is banned on all nodes for ten minutes.
node_id: a

rules:
  - name: per-client
    rate: 2/second
    burst: 20
    ban: {after: 20/minute, for: 10m}

upstreams:
  - name: app
    targets: [http://127.0.0.1:9000]
