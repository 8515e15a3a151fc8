# Checked with actionlint, but not yet run on a Git host.
name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  # The suites of .ci/run.
  suites:
    uses: ./.github/workflows/suites.yml
    with:
      tiers: default extended
      timeout-minutes: 60
