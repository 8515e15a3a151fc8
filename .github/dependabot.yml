# Not yet run on a Git host. The SDKs in tests/clients are left out: the compatibility matrix names their versions.
version: 2
updates:
  - package-ecosystem: cargo
    directory: /
    schedule:
      interval: monthly
    commit-message:
      prefix: deps
    groups:
      crates:
        patterns: ["*"]

  - package-ecosystem: npm
    directories: [/host/console, /tests/lint]
    schedule:
      interval: monthly
    commit-message:
      prefix: deps
    groups:
      npm:
        patterns: ["*"]

  - package-ecosystem: github-actions
    directories: [/, /.github/actions/tools]
    schedule:
      interval: monthly
    commit-message:
      prefix: deps
    groups:
      actions:
        patterns: ["*"]
