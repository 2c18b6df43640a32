# Runs `.ci/run` for each pull request, for main, and before each release.
name: ci
on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

jobs:
  run:
    strategy:
      fail-fast: false
      matrix:
        group: [foreground, background]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests need root on Debian, network namespaces and Podman.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      # Pull requests reuse the dependencies that main has compiled.
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.group }}
          save-if: ${{ github.ref == 'refs/heads/main' }}
      - run: ./.ci/run ${{ matrix.group }}
