name: ci
on:
  push: { branches: [main] }
  pull_request:
permissions: { contents: read }
concurrency: { group: "ci-${{ github.ref }}", cancel-in-progress: true }

jobs:
  ci:
    # Together these jobs run the stages of .ci/run.
    strategy:
      fail-fast: false
      matrix:
        part: [checks, test, python, others]
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # Debian, for its Chromium. Tests of the documentation and of the package make namespaces of their own.
    container: { image: "rust:1.95-trixie", options: --privileged }
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: git config --global --add safe.directory "$PWD" && rustup component add clippy rustfmt
      - uses: Swatinem/rust-cache@v2
        with: { key: "${{ matrix.part }}", cache-on-failure: true }
      - run: .ci/part ${{ matrix.part }}
