# The limits of Stripe's API: https://docs.stripe.com/rate-limits
# Add `consumers` and the upstream `app`.
routing: {tolerant_upstreams: true}
all_routes: {auth: on}
routes:
  - {name: collection, path_regex: "/v1/(?<resource>[^/]+)", upstream: app}
  - {name: object, path_regex: "/v1/(?<resource>[^/]+)/.+", upstream: app}
rules:
  - name: global
    by: consumer
    rate: 100/second
    overrides: [{name: sandbox, for: group:sandbox, rate: 25/second}]
    headers: none
    denied: &denied
      headers: {Stripe-Rate-Limited-Reason: global-rate}
      content_type: application/json
      template: '{"error": {"code": "rate_limit", "type": "invalid_request_error"}}'
  - name: endpoint
    by: consumer+method+route+capture:resource
    rate: 25/second
    overrides: [{name: files, matches: [{path_prefix: /v1/files}], rate: 20/second}]
    headers: none
    denied: {<<: *denied, headers: {Stripe-Rate-Limited-Reason: endpoint-rate}}
