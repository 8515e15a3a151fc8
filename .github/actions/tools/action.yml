name: Tools
description: Adds what tests/install expects to a Debian container with rustup.
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    # Debian's Node.js is too old for the console's tools.
    - uses: actions/setup-node@v6
      with:
        node-version: 20
    - run: .ci/prepare-container
      shell: bash
