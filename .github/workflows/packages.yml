name: packages
on:
  push: { tags: ["v*"] }
  pull_request: { paths: ["packaging/**", "docs/**"] }
  workflow_dispatch:
permissions: { contents: read }

jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: rustup default 1.95 && cargo install mdbook --locked
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends nginx prometheus
      - run: cargo build --release --locked
      - run: packaging/build-deb && sudo packaging/test-deb target/postroad_*.deb
      - run: cargo xtask mqi target/mqi && packaging/build-mqi-deb target/mqi
      - run: packaging/check target/release/postroad && helm package packaging/helm/postroad --destination target
      - run: python3 -m venv target/python && target/python/bin/pip install -r interop/python/requirements.txt
      - run: cargo build --release --locked --package postroad-testkit
      - run: POSTROAD_BIN=$PWD/target/release/postroad target/python/bin/pytest interop/python/with_servers.py
      - run: packaging/build-site
      - run: sudo --preserve-env=HOME env "PATH=$PATH" packaging/test-image target/release/postroad
      - run: docker build -t postroad -f packaging/Containerfile . && docker run --rm postroad --version
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: |
            target/postroad_*.deb
            target/postroad-mqi_*.deb
            target/postroad-*.tgz
            target/site
