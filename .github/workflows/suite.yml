# Runs .ci/run in a Debian container. The other workflows call this one.
name: Suite

on:
  workflow_call:
    inputs:
      arguments:
        description: Targets and variables for make. By default, all steps of .ci/run are run.
        type: string
        default: ""
      timeout-minutes:
        type: number
        required: true

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.timeout-minutes }}
    # The tests need root on Debian, and create namespaces and mounts. The temporary directories are
    # volumes, because overlayfs cannot use another overlayfs as its upper layer.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --shm-size 1g --volume /tmp --volume /var/tmp
    defaults:
      run:
        shell: bash # the default in a container is sh
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      # Debian 12 has Node.js 18, but the tests need 26.
      - uses: actions/setup-node@v5
        with:
          node-version: "26"
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # Each suite installs the other programs that it needs.
      - name: Prepare the container
        run: |
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update -q
          apt-get install -y -q --no-install-recommends systemd xz-utils
      - name: Test
        env:
          ARGUMENTS: ${{ inputs.arguments }}
          FAIL_ON_SKIP: "1"
        run: |
          read -ra arguments <<<"$ARGUMENTS"
          .ci/run "${arguments[@]}"
