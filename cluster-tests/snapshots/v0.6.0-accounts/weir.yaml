routes:
  - {name: signin, read_body: 1KiB, respond: {status: 401}}
rules:
  - {name: account, by: body:email, windows: 2/day, hits: {statuses: [401]}}
