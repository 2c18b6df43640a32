apiVersion: v2
name: weir
description: An API gateway that enforces one rate limit across all pods without Redis
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.29.0-0"
home: https://github.com/weir-gateway/weir
sources: [https://github.com/weir-gateway/weir]
keywords: [gateway, rate-limit, proxy]
maintainers:
  - name: weir-gateway
    url: https://github.com/weir-gateway
