# A tag such as v0.2.0 becomes a release: `scripts/release` makes all of it on a machine of each kind, and `scripts/publish` uploads it.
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
      image: rust:1.100-bookworm
      options: --privileged --init --volume /var/lib/containers
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: ./scripts/publish --check-tag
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
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          path: dist
          merge-multiple: true
      - run: ./scripts/publish dist ghcr.io
        env:
          GH_TOKEN: ${{ github.token }}
