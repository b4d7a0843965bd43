# Runs the parts of "make test-long", each in its own job.
name: Long suites

on:
  schedule:
    - cron: "17 2 * * 0" # Sundays at 02:17 UTC
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        part: [units, simulation, e2e, servers, deploy, kube, chaos, explore, sites]
    uses: ./.github/workflows/suite.yml
    with:
      arguments: test-long-${{ matrix.part }}
      timeout-minutes: 120
