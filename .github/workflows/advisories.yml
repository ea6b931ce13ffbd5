name: advisories
on:
  schedule: [{ cron: "17 5 * * 1" }]
  pull_request: { paths: ["Cargo.lock"] }
  workflow_dispatch:
permissions: { contents: read }

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
        with: { persist-credentials: false }
      - run: rustup default 1.95 && cargo install cargo-deny --locked
      - run: cargo deny check advisories
