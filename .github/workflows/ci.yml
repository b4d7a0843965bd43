name: CI

on:
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The tests need root on Debian, and create namespaces and mounts. The temporary directories are
    # volumes, because overlayfs cannot use another overlayfs as its upper layer.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --shm-size 1g --volume /tmp --volume /var/tmp
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Prepare the container
        run: |
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update -q
          apt-get install -y -q --no-install-recommends nodejs npm systemd xz-utils
      - run: .ci/run
