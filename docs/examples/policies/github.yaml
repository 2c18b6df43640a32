# The limits of GitHub's REST API: https://docs.github.com/en/rest/using-the-rest-api/rate-limits-for-the-rest-api
# Add `consumers` and the upstream `app`.
routing: {tolerant_upstreams: true}
all_routes: {auth: {anonymous: guest}}
rules:
  - name: search
    one_of: primary
    matches: [{path_prefix: /search}]
    by: credential  # Anonymous requests have none, and count by address.
    windows: 30/minute
    overrides: [{name: anonymous, for: consumer:guest, windows: 10/minute}]
    headers: &headers
      X-RateLimit-Limit: "{limit}"
      X-RateLimit-Remaining: "{remaining}"
      X-RateLimit-Used: "{used}"
      X-RateLimit-Reset: "{reset_at}"
      X-RateLimit-Resource: "{rule}"
    denied: {status: 403}
  - {name: anonymous, one_of: primary, for: consumer:guest, by: ip, windows: 60/hour, headers: {<<: *headers, X-RateLimit-Resource: core}, denied: {status: 403}}
  - {name: core, one_of: primary, by: consumer, windows: 5000/hour, headers: *headers, denied: {status: 403}}
  - name: points
    by: credential+path
    windows: 900/minute
    hits: {by_method: {POST: 5, PATCH: 5, PUT: 5, DELETE: 5}}
    headers: {}
    denied: &secondary {status: 403, message: You have exceeded a secondary rate limit}
  - {name: content, matches: [{methods: [POST]}], by: credential, windows: [80/minute, 500/hour], headers: {}, denied: *secondary}
  - {name: concurrent, by: credential, concurrent: 100, headers: {}, denied: *secondary}
