# Each user may spend 10,000 tokens per day. See docs/ratelimit-service.md.
domain: llm
descriptors:
  - key: user
    rate_limit: {unit: day, requests_per_unit: 10000}
