# Checked with actionlint, but not yet run on a Git host.
# No merge and no release depends on its result.
name: Weekly report
on:
  schedule:
    - cron: "43 1 * * 0"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  suites:
    uses: ./.github/workflows/suites.yml
    with:
      tiers: weekly
      timeout-minutes: 120
