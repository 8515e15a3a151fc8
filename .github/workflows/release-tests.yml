# Checked with actionlint, but not yet run on a Git host.
name: Release tests
on:
  schedule:
    - cron: "43 1 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    # The same container as in ci.yml.
    container:
      image: rust:1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The suite `upgrade` builds the last release.
          fetch-depth: 0
      - uses: ./.github/actions/tools
      - run: tests/run release
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: test-logs
          path: |
            target/test-logs
            target/test-passes
