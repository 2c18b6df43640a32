# A tag such as v0.2.0 becomes a release: `scripts/release` makes all of it on a machine of each kind, and this uploads it.
name: release
on:
  push:
    tags: ["v*"]

permissions: {}

jobs:
  ci:
    uses: ./.github/workflows/ci.yaml
    permissions:
      contents: read

  make:
    needs: ci
    strategy:
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.machine }}
    # The Debian package needs a glibc at least as new as the build host's, so build on the oldest supported system.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init --volume /var/lib/containers
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - name: The tag is the version
        run: grep --quiet --line-regexp "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: ./scripts/release dist "$(uname -m)"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.machine }}
          path: dist

  publish:
    needs: make
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      IMAGE: ghcr.io/${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v4
        with:
          path: dist
          merge-multiple: true
      - name: The image, for both kinds of machines under one name
        run: |
          version=${GITHUB_REF_NAME#v}
          echo "$GH_TOKEN" | podman login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          podman manifest create "$IMAGE:$version"
          for archive in dist/*-image.tar.gz; do
              image=$(podman load --quiet --input "$archive" | sed 's/^Loaded image: //')
              # Both archives have the same image name, so the second load would replace the first.
              name=localhost/weir:$(basename "$archive" .tar.gz)
              podman tag "$image" "$name"
              podman manifest add "$IMAGE:$version" "containers-storage:$name"
          done
          podman manifest push --all "$IMAGE:$version" "docker://$IMAGE:$version"
      - name: The chart
        run: |
          echo "$GH_TOKEN" | helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          helm push dist/weir-chart-*.tgz "oci://ghcr.io/$GITHUB_REPOSITORY_OWNER/charts"
      - name: The release
        run: |
          (cd dist && sha256sum --check SHA256SUMS-*)
          gh release create "$GITHUB_REF_NAME" dist/* --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes
