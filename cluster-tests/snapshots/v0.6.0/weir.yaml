routes:
  - {name: plan, path: /plan, respond: {body: ok}}
  - {name: changed, path: /changed, respond: {body: ok}}
  - {name: bucket, path: /bucket, respond: {body: ok}}
  - {name: banning, path: /banning, respond: {body: ok}}
rules:
  - {name: plan, route: plan, by: header:x-client, windows: 10/month, report: true}
  - {name: changed, route: changed, by: header:x-client, windows: 3/day}
  # The snapshot was written under 1/day. Only its label keeps the missing tokens at the new rate.
  - {name: bucket, route: bucket, by: header:x-client, rate: 10/day, burst: 5}
  - {name: banning, route: banning, by: header:x-client, windows: 1/second, ban: {after: 2/day, for: 1h}}
ratelimit: {listen: "127.0.0.1:0"}
