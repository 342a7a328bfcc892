# The checks of every change: the targets of .ci/run, and `make test` as an ordinary user.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        debian: ['12', '13']
    uses: ./.github/workflows/make.yml
    with:
      target: test
      debian: ${{ matrix.debian }}
      user: ordinary

  run:
    uses: ./.github/workflows/make.yml
    with:
      target: run
      user: ordinary

  lint:
    uses: ./.github/workflows/make.yml
    with:
      target: lint

  test-ci:
    uses: ./.github/workflows/make.yml
    with:
      target: test-ci
