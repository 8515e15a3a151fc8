# Checked with actionlint, but not yet run on a Git host.
# Runs the suites of the given tiers, with a job for each.
name: Suites
on:
  workflow_call:
    inputs:
      tiers:
        description: Arguments of `tests/run --list`, separated by spaces.
        type: string
        required: true
      timeout-minutes:
        description: The limit for one suite, with its installation and build.
        type: number
        required: true
permissions:
  contents: read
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
          read -ra tiers <<<"$TIERS"
          suites=$(tests/run --list "${tiers[@]}" | jq --raw-input . | jq --slurp --compact-output .)
          echo "suites=$suites" >>"$GITHUB_OUTPUT"
        shell: bash
        env:
          TIERS: ${{ inputs.tiers }}

  test:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.timeout-minutes }}
    container:
      # tests/install uses the packages of Debian 12.
      image: rust:1-bookworm
      # The tests create namespaces and mounts, and kill processes that have children.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # `upgrade` builds the last release.
          fetch-depth: ${{ matrix.suite == 'upgrade' && '0' || '1' }}
      - uses: ./.github/actions/tools
      - uses: Swatinem/rust-cache@v2
        with:
          # `unit` compiles the dependencies of all tests, and `checks` those of clippy.
          shared-key: ${{ matrix.suite == 'checks' && 'checks' || 'tests' }}
          save-if: ${{ github.ref == 'refs/heads/main' && (matrix.suite == 'unit' || matrix.suite == 'checks') }}
      - run: tests/run "$SUITE"
        env:
          SUITE: ${{ matrix.suite }}
      # Scheduled runs are reports, so they also keep the logs and times of passing suites.
      - if: failure() || github.event_name == 'schedule'
        uses: actions/upload-artifact@v7
        with:
          name: test-logs-${{ matrix.suite }}
          path: target/test-logs
