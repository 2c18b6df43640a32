# RBAC permissions. To restrict Secret access to some namespaces, set `kubernetes.namespaces` in weir.yaml and bind the
# ClusterRole with a RoleBinding in each of them instead of the ClusterRoleBinding.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: weir
  labels: {app.kubernetes.io/name: weir}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: weir
  labels: {app.kubernetes.io/name: weir}
rules:
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gatewayclasses, gateways, listenersets, httproutes, grpcroutes, referencegrants, backendtlspolicies]
    verbs: [list, watch]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gatewayclasses/status, gateways/status, listenersets/status, httproutes/status, grpcroutes/status, backendtlspolicies/status]
    verbs: [patch]
  - apiGroups: [networking.k8s.io]
    resources: [ingressclasses, ingresses]
    verbs: [list, watch]
  - apiGroups: [networking.k8s.io]
    resources: [ingresses/status]
    verbs: [patch]
  - apiGroups: [weir-gateway.github.io]
    resources: [limitpolicies, routepolicies]
    verbs: [list, watch]
  - apiGroups: [weir-gateway.github.io]
    resources: [limitpolicies/status, routepolicies/status]
    verbs: [patch]
  - apiGroups: [configuration.konghq.com]
    resources: [kongplugins, kongclusterplugins, kongconsumers, kongconsumergroups]
    verbs: [list, watch]
  - apiGroups: [configuration.konghq.com]
    resources: [kongplugins/status, kongclusterplugins/status, kongconsumers/status, kongconsumergroups/status]
    verbs: [patch]
  # Report invalid resources as Events.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
  - apiGroups: [""]
    resources: [services, namespaces, configmaps, secrets]
    verbs: [list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: weir
  labels: {app.kubernetes.io/name: weir}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: weir}
subjects:
  - {kind: ServiceAccount, name: weir, namespace: weir}
---
# Manage Gateway Services and the leader election Lease.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: weir
  labels: {app.kubernetes.io/name: weir}
rules:
  - apiGroups: [""]
    resources: [services]
    verbs: [create, patch, delete]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: weir
  labels: {app.kubernetes.io/name: weir}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: weir}
subjects:
  - {kind: ServiceAccount, name: weir, namespace: weir}
