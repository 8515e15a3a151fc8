# Checked with actionlint, but not yet run on a Git host.
name: Release tests
on:
  schedule:
    - cron: "43 1 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  suites:
    uses: ./.github/workflows/suites.yml
    with:
      tiers: release
      timeout-minutes: 120
