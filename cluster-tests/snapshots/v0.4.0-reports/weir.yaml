routes:
  - {name: api, path: /api, respond: {body: ok}}
  - {name: bulk, path: /bulk, respond: {body: ok}}
  - {name: missing, path: /missing, respond: {status: 404}}
rules:
  - name: plan
    by: header:x-client
    windows: [8/day, 30/month]
    hits: {by_route: {bulk: 3}, statuses: 2xx}
    report: true
    overrides:
      - {name: pro, for: 'header:x-plan=pro', windows: [20/day, 100/month]}
      - {name: team, for: 'header:x-plan=team', windows: [15/day, 60/month], counters: shared}
