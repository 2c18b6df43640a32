# The limits of Shopify's REST Admin API: https://shopify.dev/docs/api/admin-rest/usage/rate-limits
# Add `consumers` and the upstream `app`.
routing: {tolerant_upstreams: true}
all_routes: {auth: on}
rules:
  - name: rest
    by: consumer+header:host  # App and store.
    rate: 2/second
    burst: 40
    overrides: [{name: plus, for: group:plus, rate: 20/second, burst: 400}]
    headers: {X-Shopify-Shop-Api-Call-Limit: "{used}/{limit}"}
