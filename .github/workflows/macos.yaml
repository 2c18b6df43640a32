# Runs the demo on macOS, which is a platform for trials and development. A release does not wait for this workflow.
name: macos
on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

jobs:
  demo:
    runs-on: macos-15
    timeout-minutes: 45
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - uses: Swatinem/rust-cache@v2
        with:
          save-if: ${{ github.ref == 'refs/heads/main' }}
      # The system's bash, and the limit of open files that a new terminal has.
      - run: ulimit -S -n 256 && /bin/bash scripts/demo
