name: Tools
description: Adds what tests/install expects to a Debian container with rustup.
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    # Debian's versions of these are too old.
    - uses: actions/setup-node@v6
      with:
        node-version: 26
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
    - uses: stCarolas/setup-maven@v5
      with:
        maven-version: 3.10.3
    - run: |
        micromamba create --quiet --yes --prefix /opt/languages --channel conda-forge python=3.15 pip openjdk=25
        echo /opt/languages/bin >>"$GITHUB_PATH"
      shell: bash
    - run: .ci/prepare-container
      shell: bash
