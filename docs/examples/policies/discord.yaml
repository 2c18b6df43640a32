# The limits of Discord's API: https://docs.discord.com/developers/topics/rate-limits
# Add `consumers` and the upstream `app`.
routing: {tolerant_upstreams: true}
all_routes: {auth: on}
routes:
  - {name: messages, path_regex: "/channels/(?<id>[0-9]+)/messages", upstream: app}
  - {name: api, upstream: app}
rules:
  - name: messages
    route: messages
    by: consumer+capture:id
    windows: 5/5s  # Discord does not publish the limits of single routes.
    headers:
      X-RateLimit-Limit: "{limit}"
      X-RateLimit-Remaining: "{remaining}"
      X-RateLimit-Reset: "{reset_at}"
      X-RateLimit-Reset-After: "{reset}"
      X-RateLimit-Bucket: "{rule}"
    denied:
      headers: {X-RateLimit-Scope: user}
      content_type: application/json
      template: '{"message": "You are being rate limited.", "retry_after": {retry_after}, "global": false}'
  - name: global
    by: consumer
    rate: 50/second
    headers: {}
    denied:
      headers: {X-RateLimit-Scope: global, X-RateLimit-Global: "true"}
      content_type: application/json
      template: '{"message": "You are being rate limited.", "retry_after": {retry_after}, "global": true}'
