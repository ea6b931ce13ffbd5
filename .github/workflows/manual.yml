name: manual
on:
  push: { tags: ["v*"] }
  pull_request: { paths: ["packaging/**", "docs/**"] }
  workflow_dispatch:
permissions: { contents: read }

jobs:
  manual:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - run: rustup default 1.100
      - uses: actions/setup-python@v7
        with: { python-version-file: .python-version }
      - uses: Swatinem/rust-cache@v2
      - run: cargo install mdbook --locked
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends nginx prometheus
      - run: cargo build --workspace --locked --no-default-features --bin postroad --bin postroad-launch
      - run: packaging/check target/debug/postroad
      - run: python3 -m venv target/python && target/python/bin/pip install -r interop/python/requirements.txt
      - run: target/python/bin/pytest interop/python/with_servers.py
      - run: packaging/build-site
      - uses: actions/upload-artifact@v7
        with: { name: site, path: target/site }
