# Publishes a tagged version (doc/internals/testing.md). Only the last job can write to the
# repository, and it neither installs nor builds anything.
name: Release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/make.yml
    with:
      target: test

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: debian:12 # its libraries work with glibc 2.34
    steps:
      - name: Install Git, Make and pipx
        run: |
          apt-get update
          apt-get upgrade -y # the artifacts contain this system's libraries
          apt-get install -y --no-install-recommends ca-certificates git libatomic1 make pipx
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6 # for the Node.js image
        with:
          node-version: 26
      - name: Install uv for the Node.js image
        run: PIPX_BIN_DIR=/usr/local/bin pipx install "$(cat tools/deps/uv-version.txt)"
      - name: make release-assets
        run: |
          chown -R root: .
          make release-assets TAG="$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: assets
          path: build/assets
          if-no-files-found: error
          retention-days: 7

  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: assets
          path: build/assets
      - run: make publish TAG="$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
