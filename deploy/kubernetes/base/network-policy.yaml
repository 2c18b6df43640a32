# Who may call a gateway: anybody its clients' port, its peers alone the port of gossip, and whom you label the admin API.
# The probes of Kubernetes are always let in. What it may call is for you to say, since that depends on your upstreams.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: weir
  labels: {app.kubernetes.io/name: weir}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: weir}
  policyTypes: [Ingress]
  # With every default, or `kubectl apply` finds the list changed each time.
  ingress:
    - ports: [{port: http, protocol: TCP}]
    - ports: [{port: gossip, protocol: UDP}]
      from:
        - podSelector: {matchLabels: {app.kubernetes.io/name: weir}}
    - ports: [{port: admin, protocol: TCP}]
      from:
        - namespaceSelector: {matchLabels: {weir/admin: allowed}}
