_format_version: "3.0"
services:
- name: s
  url: http://h
  plugins:
  - name: key-auth
    config: {key_names: [X-Key], hide_credentials: true}
  routes:
  - {name: a, paths: [/a]}
  - {name: b, paths: [/b]}
- name: t
  url: http://h
  routes:
  - {name: c, paths: [/c]}
consumers:
- id: a1
  username: alice
  custom_id: "7"
  groups: [{name: gold}]
  keyauth_credentials: [{key: alice-key}]
  plugins:
  - name: rate-limiting
    config: {minute: 100}
- id: b2
  username: bob
  keyauth_credentials: [{key: bob-key}]
  plugins:
  - name: request-termination
consumer_groups:
- name: gold
  plugins:
  - name: rate-limiting
    config: {minute: 50}
keyauth_credentials:
- {consumer: alice, key: second-key}
plugins:
- name: rate-limiting
  config: {minute: 5}
