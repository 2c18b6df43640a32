# Enables the Gateway API and Ingress controller (docs/gateway-api.md). Requires the Gateway API CRDs and permission to create
# a ClusterRole. List it before components/stateful.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [access.yaml, class.yaml, limitpolicies.yaml, routepolicies.yaml]
patches:
  - target: {kind: Deployment|StatefulSet, name: weir}
    patch: |-
      - {op: add, path: /spec/template/spec/serviceAccountName, value: weir}
      - {op: replace, path: /spec/template/spec/automountServiceAccountToken, value: true}
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: WEIR_KUBERNETES, value: "true"}}
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: WEIR_KUBERNETES_COPY, value: /run/weir/objects}}
      # Memory-backed, because the resource cache contains Secrets.
      - {op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: {name: objects, mountPath: /run/weir}}
      - {op: add, path: /spec/template/spec/volumes/-, value: {name: objects, emptyDir: {medium: Memory, sizeLimit: 64Mi}}}
  # Each Gateway port maps to a dedicated pod port in this range.
  - target: {kind: NetworkPolicy, name: weir}
    patch: |-
      - {op: add, path: /spec/ingress/-, value: {ports: [{port: 10000, endPort: 32767, protocol: TCP}]}}
