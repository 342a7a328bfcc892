# All system tests, with one job per area (doc/internals/testing.md).
name: System tests

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  area:
    strategy:
      fail-fast: false
      matrix:
        area: [gateway, interop, bench, cluster, storage, operations, load, deploy, containers, clients,
               popular, simulator, analysis, clang, threads, fuzz]
    uses: ./.github/workflows/make.yml
    with:
      target: test-system AREA=${{ matrix.area }}
      micromamba: ${{ matrix.area == 'deploy' || matrix.area == 'containers' }}
  arm64:
    uses: ./.github/workflows/make.yml
    with:
      target: test-arm64
  fuzz-decoders:
    uses: ./.github/workflows/make.yml
    with:
      target: deps-system fuzz SECONDS=180
      timeout: 240
      corpus: true
      findings: build/fuzz/crash-*
  fuzz-nodes:
    uses: ./.github/workflows/make.yml
    with:
      target: fuzz-nodes MINUTES=60
      timeout: 120
      findings: build/checked/findings
