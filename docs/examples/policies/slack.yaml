# The limits of Slack's Web API: https://docs.slack.dev/apis/web-api/rate-limits
# Add `consumers` and the upstream `app`.
routing: {tolerant_upstreams: true}
all_routes: {auth: on}
routes:
  - {name: post, path: /api/chat.postMessage, read_body: 64KiB, upstream: app}
  - {name: api, path_prefix: /api, upstream: app}
rules:
  - name: methods
    route: api
    by: consumer+path
    windows: 50/minute
    overrides:  # Some methods of the other tiers.
      - {name: tier-1, matches: [{path: /api/rtm.connect}], windows: 1/minute}
      - {name: tier-2, matches: [{path_starts_with: /api/admin.}, {path: /api/users.list}], windows: 20/minute}
      - {name: tier-4, matches: [{path: /api/users.info}], windows: 100/minute}
    headers: {}
    denied: &denied {content_type: application/json, template: '{"ok": false, "error": "ratelimited"}'}
  - {name: messages, route: post, by: consumer+body:channel, rate: 1/second, headers: {}, denied: *denied}
