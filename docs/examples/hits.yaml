# Weighted requests: cost by method, by request header and by upstream response header.
node_id: a

rules:
  - name: writes-cost-more
    windows: [100/hour]
    hits:
      by_method: {POST: 10, DELETE: 50}
      # Clients can raise the cost with this header, but cannot lower it.
      request_header: x-batch-size

  - name: tokens
    windows: [1000/day]
    hits:
      # Each request holds 1 until its response. Set `all` to hold a typical cost instead.
      response_header: x-weir-cost
      hide_response_header: true

upstreams:
  - name: app
    targets: [http://127.0.0.1:9000]
