# Every kind of thing that `weir convert kong` reads, as decK writes it.
_format_version: "3.0"
_info:
  defaults: {}
services:
- name: shop
  host: shop-servers
  protocol: http
  port: 80
  path: /v1
  retries: 2
  connect_timeout: 1500
  read_timeout: 90000
  write_timeout: 60000
  enabled: true
  tags: [team-a]
  routes:
  - name: orders
    hosts: ["*.shop.example"]
    paths: [/orders, ~/carts/(?<id>\d+)$]
    methods: [GET, POST]
    headers:
      x-version: [v1, v2]
    strip_path: true
    preserve_host: false
    protocols: [https]
    https_redirect_status_code: 301
    regex_priority: 3
    request_buffering: true
    response_buffering: true
    path_handling: v0
    plugins:
    - name: cors
      config:
        origins: ["https://www.shop.example", "shop\\.test"]
        credentials: true
        max_age: 3600
        exposed_headers: [X-Total]
    - name: request-transformer
      config:
        remove: {headers: [X-Debug, X-Old], querystring: [debug]}
        rename: {headers: ["X-Token:X-Api-Token"]}
        replace: {headers: ["Host:shop.internal"]}
        add: {headers: ["X-Old:new", "X-New:1"]}
        append: {headers: ["X-Tag:a", "X-Tag:b"]}
  - name: old
    paths: [/old]
    strip_path: false
    preserve_host: true
    plugins:
    - name: request-termination
      config: {status_code: 410, message: Gone}
- name: secure
  url: https://secure.example:8443/base
  tls_verify: true
  routes:
  - name: secure
    paths: [/secure]
    plugins:
    - name: ip-restriction
      config: {allow: [10.0.0.0/8], deny: [10.0.0.1], status: 404, message: Nothing here}
    - name: request-size-limiting
      config: {allowed_payload_size: 2, size_unit: kilobytes}
upstreams:
- name: shop-servers
  algorithm: consistent-hashing
  hash_on: header
  hash_on_header: X-User
  slots: 10000
  host_header: shop.example
  healthchecks:
    threshold: 0
    active:
      type: http
      http_path: /health
      timeout: 1
      concurrency: 10
      healthy: {interval: 5, successes: 2, http_statuses: [200, 302]}
      unhealthy: {interval: 5, http_failures: 3, tcp_failures: 3, timeouts: 3, http_statuses: [500]}
    passive:
      type: http
      healthy: {successes: 0, http_statuses: [200]}
      unhealthy: {http_failures: 5, tcp_failures: 5, timeouts: 5, http_statuses: [429, 500]}
  targets:
  - {target: "10.0.0.1:8080", weight: 100}
  - {target: "10.0.0.2:8080", weight: 50}
  - {target: 10.0.0.3, weight: 0}
plugins:
- name: correlation-id
  config: {header_name: X-Trace, generator: "uuid#counter", echo_downstream: true}
- name: rate-limiting
  service: shop
  config: {second: 5, hour: 1000, limit_by: header, header_name: X-User, policy: redis}
- name: rate-limiting
  config: {minute: 100, limit_by: ip, policy: redis, fault_tolerant: true, hide_client_headers: false}
- name: file-log
  config: {path: /dev/stdout}
- name: response-transformer
  config:
    add: {headers: ["X-Served-By:kong"]}
