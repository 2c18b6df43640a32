# A quota per API key and billing month, which starts on the 15th at midnight in New York. For calendar months in UTC,
# write `10000/month`. The key is not validated; see consumers.yaml for authentication.
node_id: a

# Keeps the counts across a restart of all nodes. Use a persistent directory, such as /var/lib/weir.
limits:
  snapshot: {path: weir.snapshot}

rules:
  - name: monthly-quota
    by: header:x-api-key
    windows: [10000/month-from-15@America/New_York]

upstreams:
  - name: app
    targets: [http://127.0.0.1:9000]
