name: levels

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  level:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        # Left out: `load` needs a quiet machine, and `drbd-9` its modules. The workflow `tests`
        # runs `lints`.
        level:
          - unit
          - simulation
          - namespaces
          - upgrade
          - campaign
          - machines
          - package
          - fuzz
          - standbys
          - stalls
          - operator
          - imports
          - replicas
          - page
          - stores
          - postgresql
          - simulation-long
          - campaign-machines
          - accounts
          - machines-long
          - storage
          - ansible
          - debian-13
          - aarch64
          - release
    container:
      image: rust:1-bookworm
      options: --privileged --init --volume /dev:/dev
    env:
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # Some levels take servers or tools from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup component add clippy rustfmt
      - run: tests/run ${{ matrix.level }}
