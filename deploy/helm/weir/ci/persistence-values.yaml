persistence: {enabled: true, storageClass: fast, size: 2Gi}
config:
  limits:
    snapshot: {interval: 10s}
autoscaling:
  enabled: true
  behavior: {scaleDown: {stabilizationWindowSeconds: 600}}
