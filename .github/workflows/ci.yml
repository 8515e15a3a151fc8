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
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - id: list
        run: |
          suites=$(tests/run --list default extended | jq --raw-input . | jq --slurp --compact-output .)
          echo "suites=$suites" >>"$GITHUB_OUTPUT"
        shell: bash

  # The suites of .ci/run, with a job for each.
  test:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      # tests/install uses the packages of Debian 12.
      image: rust:1-bookworm
      # The tests create namespaces and mounts, and kill processes that have children.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
      - uses: Swatinem/rust-cache@v2
        with:
          # `unit` compiles the dependencies of all tests, and `checks` those of clippy.
          shared-key: ${{ matrix.suite == 'checks' && 'checks' || 'tests' }}
          save-if: ${{ github.ref == 'refs/heads/main' && (matrix.suite == 'unit' || matrix.suite == 'checks') }}
      - run: tests/run "$SUITE"
        env:
          SUITE: ${{ matrix.suite }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: test-logs-${{ matrix.suite }}
          path: target/test-logs
