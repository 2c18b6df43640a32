# Image for all manifests. Set `newName` to your repository, such as `registry.example.com/weir`; the default requires the image
# to be preloaded on every node. Overlays with their own `images` must then refer to the new name.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
images:
  - name: weir
    newName: weir
    newTag: 0.9.0
