name: advisories
on:
  schedule: [{ cron: "17 5 * * 1" }]
  pull_request: { paths: ["Cargo.lock", "deny.toml"] }
  workflow_dispatch:
permissions: { contents: read }

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - run: rustup default 1.100
      - uses: Swatinem/rust-cache@v2
      - run: cargo install cargo-deny --version 0.22.3 --locked
      - run: cargo deny --workspace check advisories
