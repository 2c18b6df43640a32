# JSON access log that samples half of all requests. To rotate the file, move it and send SIGUSR1.
node_id: a
listen: 127.0.0.1:8000

access_log:
  format: json
  path: /var/log/weir/access.json
  sample: 0.5

rules:
  - name: per-client
    by: ip
    windows: [1000/minute]

upstreams:
  - name: app
    targets: [http://127.0.0.1:9000]

routes:
  - name: site
    upstream: app
