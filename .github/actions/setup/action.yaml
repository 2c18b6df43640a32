name: setup
description: Completes the rust:bookworm container. The scripts install their other dependencies themselves.
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        rustup component add clippy rustfmt
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
