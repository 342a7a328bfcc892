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
  lint:
    uses: ./.github/workflows/make.yml
    with:
      target: lint

  test:
    needs: lint
    strategy:
      fail-fast: false
      matrix:
        debian: ['12', '13']
    uses: ./.github/workflows/make.yml
    with:
      target: test REQUIRE_INSTALLED=1
      debian: ${{ matrix.debian }}
      user: ordinary

  run:
    needs: lint
    uses: ./.github/workflows/make.yml
    with:
      target: run
      user: ordinary

  test-ci:
    needs: lint
    uses: ./.github/workflows/make.yml
    with:
      target: test-ci REQUIRE_INSTALLED=1
