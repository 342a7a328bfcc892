# Runs one Make target in a fresh Debian container. Every job of the other workflows uses this, so
# the same command reproduces a failure on any Debian host.
name: Make

on:
  workflow_call:
    inputs:
      target:
        description: The arguments of make
        type: string
        required: true
      debian:
        description: The Debian release
        type: string
        default: '12'
      user:
        description: root, or the name of an ordinary user to create, who may use sudo
        type: string
        default: root
      micromamba:
        description: Whether the target installs programs from conda-forge
        type: boolean
        default: false
      timeout:
        description: The time limit in minutes
        type: number
        default: 60
      corpus:
        description: Whether to continue with the fuzz corpus of the previous run
        type: boolean
        default: false
      findings:
        description: The files to keep if the target fails
        type: string
        default: build/results

permissions:
  contents: read

jobs:
  make:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.timeout }}
    container:
      image: debian:${{ inputs.debian }}
      # The tests create network namespaces and mount file systems, and need orphans to be reaped.
      options: --privileged --init
    env:
      WERROR: 1
      TARGET: ${{ inputs.target }}
      RUN_AS: ${{ inputs.user }}
    steps:
      - name: Install Git, Make and sudo
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make sudo
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      - if: inputs.micromamba
        uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - if: inputs.corpus
        uses: actions/cache/restore@v6
        with:
          path: build/fuzz/corpus
          key: corpus-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: corpus-
      - name: Create the user
        if: inputs.user != 'root'
        run: |
          useradd --create-home "$RUN_AS"
          echo "$RUN_AS ALL=(ALL) NOPASSWD: ALL" >"/etc/sudoers.d/$RUN_AS"
          # Without a user namespace, the partition tests would be skipped.
          echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - name: make ${{ inputs.target }}
        run: |
          chown -R "$RUN_AS": .
          runuser -u "$RUN_AS" -- sh -c "make $TARGET"
      - if: always() && inputs.corpus
        uses: actions/cache/save@v6
        with:
          path: build/fuzz/corpus
          key: corpus-${{ github.run_id }}-${{ github.run_attempt }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: findings of ${{ inputs.target }} on Debian ${{ inputs.debian }}
          path: ${{ inputs.findings }}
