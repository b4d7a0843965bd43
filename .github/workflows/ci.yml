name: CI

on:
  pull_request:
  push:
    branches: [main]
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

# A new commit cancels the run of a pull request, but not a run on main or for a release.
concurrency:
  group: ci-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

jobs:
  ci:
    uses: ./.github/workflows/suite.yml
    with:
      timeout-minutes: 120
  # These suites run in separate jobs to keep .ci/run under 40 minutes.
  race:
    uses: ./.github/workflows/suite.yml
    with:
      arguments: test-race
      timeout-minutes: 60
  packages:
    uses: ./.github/workflows/suite.yml
    with:
      arguments: test-packages
      timeout-minutes: 30
  kube:
    uses: ./.github/workflows/suite.yml
    with:
      arguments: test-kube
      timeout-minutes: 60
