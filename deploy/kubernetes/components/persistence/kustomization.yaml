# Keeps quotas, usage, bans and client limits when all pods stop. Converts the Deployment to a StatefulSet with one volume per
# pod, from the default StorageClass. List it last. For a running installation, see "Persistent storage" in docs/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: Deployment|StatefulSet, name: weir}
    options: {allowKindChange: true}
    patch: |-
      - {op: replace, path: /kind, value: StatefulSet}
      # `remove` fails on a missing field, and components/stateful may have removed it.
      - {op: add, path: /spec/strategy, value: {}}
      - {op: remove, path: /spec/strategy}
      - {op: add, path: /spec/serviceName, value: weir-peers}
      # Start all pods together, so that every snapshot is loaded at once. Updates still replace one pod at a time.
      - {op: add, path: /spec/podManagementPolicy, value: Parallel}
      - op: add
        path: /spec/volumeClaimTemplates
        value:
          - metadata: {name: snapshots}
            spec:
              accessModes: [ReadWriteOnce]
              resources: {requests: {storage: 1Gi}}
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: WEIR_SNAPSHOT, value: /var/lib/weir/counts}}
      - {op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: {name: snapshots, mountPath: /var/lib/weir}}
      # Makes a new volume writable, without changing the mode of existing files at each start.
      - {op: add, path: /spec/template/spec/securityContext/fsGroup, value: 65532}
      - {op: add, path: /spec/template/spec/securityContext/fsGroupChangePolicy, value: OnRootMismatch}
  - target: {kind: HorizontalPodAutoscaler, name: weir}
    patch: |-
      - {op: replace, path: /spec/scaleTargetRef/kind, value: StatefulSet}
