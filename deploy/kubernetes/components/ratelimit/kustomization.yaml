# The limits as a service inside the cluster, for Envoy, nginx and programs: docs/ratelimit-service.md. Its callers need the
# `ratelimit-token` of the Secret `weir`. What Envoy may ask for is `ratelimit.domains` in weir.yaml.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [service.yaml]
patches:
  - target: {kind: Deployment|StatefulSet, name: weir}
    patch: |-
      - {op: add, path: /spec/template/spec/containers/0/ports/-, value: {name: ratelimit, containerPort: 8081}}
      # With the component ipv6: `[::]:8081`.
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: WEIR_RATELIMIT_LISTEN, value: "0.0.0.0:8081"}}
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: WEIR_RATELIMIT_TOKEN, valueFrom: {secretKeyRef: {name: weir, key: ratelimit-token}}}
  - target: {kind: NetworkPolicy, name: weir}
    patch: |-
      - {op: add, path: /spec/ingress/-, value: {ports: [{port: ratelimit, protocol: TCP}]}}
