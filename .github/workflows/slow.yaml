# Runs the checks that are too slow for a pull request.
name: slow
on:
  schedule:
    - cron: "17 2 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  run:
    # Each step gets its own runner, because the builds of all steps do not fit on one runner's disk.
    strategy:
      fail-fast: false
      matrix:
        step: [advisories, features, macos, api, install, upgrades, customers, findings, monitoring, protocols, proxies, controller, properties, tenants, tables, soak, faults, differential, bounded, mutations, packages, image, dockerfile, fuzzing]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The tests need root on Debian, network namespaces, Podman and systemd-nspawn.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --volume /var/lib/containers
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade test builds the released commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: ./scripts/test-slow ${{ matrix.step }}
        env:
          WEIR_PULL_BASE_IMAGE: "1"
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-artifacts
          path: fuzz/artifacts
          if-no-files-found: ignore
