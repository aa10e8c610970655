name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  packages:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    container: rust:1-bookworm
    steps:
      - uses: actions/checkout@v4
      - run: apt-get update && apt-get install -y --no-install-recommends lowdown rpm python3-venv
      - run: dist/build-packages
      - name: Check that the tag names this version
        run: ls "target/packages/crm-${GITHUB_REF_NAME#v}-$(uname -m).tar.gz"
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.runner }}
          path: target/packages/crm*
          if-no-files-found: error

  # Only this job gets the key, and it compiles nothing.
  publish:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          path: release
          merge-multiple: true
      - run: sudo apt-get update && sudo apt-get install -y ansible-core apt-utils createrepo-c rpm
      - run: ansible-galaxy collection build dist/ansible --output-path release

      - name: Make the repositories, and sign
        env:
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
        run: |
          : "${SIGNING_KEY:?is not set; add it to the secrets as CONTRIBUTING.md describes}"
          GNUPGHOME=$(mktemp -d)
          export GNUPGHOME
          trap 'gpgconf --kill gpg-agent; rm -rf "$GNUPGHOME"' EXIT
          printenv SIGNING_KEY | gpg --batch --import
          key=$(gpg --with-colons --list-secret-keys | awk -F: '$1 == "sec" { print $5 }')

          dist/build-repositories --key "$key" release repositories/crm
          tar -C repositories --owner=0 --group=0 -czf "release/crm-${GITHUB_REF_NAME#v}-repositories.tar.gz" crm
          # The copies in the repository are signed.
          cp repositories/crm/crm.asc repositories/crm/rpm/*.rpm release/

          cd release
          sha256sum -- * >../SHA256SUMS
          mv ../SHA256SUMS .
          gpg --batch --armor --detach-sign SHA256SUMS

      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." release/*
