name: tests

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  tests:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The tests need Debian's packages, and root to make namespaces and mounts.
    container:
      image: rust:1-bookworm
      options: --privileged --init --volume /dev:/dev
    env:
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build the previous release from the history.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: Swatinem/rust-cache@v2
      - run: tests/run

  lints:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container: rust:1-bookworm
    steps:
      - uses: actions/checkout@v4
      - uses: Swatinem/rust-cache@v2
      - run: rustup component add clippy rustfmt
      - run: tests/run lints
      # This needs the network, so the level leaves it out.
      - run: PATH=$PATH:$PWD/target/tools/deny/bin cargo deny check advisories

  oldest-rust:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    # The same as rust-version in Cargo.toml.
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v4
      - uses: Swatinem/rust-cache@v2
      - run: cargo check --locked --all-targets
