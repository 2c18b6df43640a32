# Listeners, routes and limits from the objects of the cluster: docs/kubernetes.md. The cluster needs the CRDs of Gateway API,
# and you the right to make a ClusterRole. Name it before components/stateful.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [access.yaml, class.yaml, limitpolicies.yaml]
patches:
  - target: {kind: Deployment|StatefulSet, name: weir}
    patch: |-
      - {op: add, path: /spec/template/spec/serviceAccountName, value: weir}
      - {op: replace, path: /spec/template/spec/automountServiceAccountToken, value: true}
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: WEIR_KUBERNETES, value: "true"}}
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: WEIR_KUBERNETES_COPY, value: /run/weir/objects}}
      # In memory, since Secrets are among the objects.
      - {op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: {name: objects, mountPath: /run/weir}}
      - {op: add, path: /spec/template/spec/volumes/-, value: {name: objects, emptyDir: {medium: Memory, sizeLimit: 64Mi}}}
  # Each port of a Gateway leads to a port of the pods that is its alone.
  - target: {kind: NetworkPolicy, name: weir}
    patch: |-
      - {op: add, path: /spec/ingress/-, value: {ports: [{port: 10000, endPort: 32767, protocol: TCP}]}}
