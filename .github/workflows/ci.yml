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
    container: { image: "gcc:16-trixie", options: --privileged }
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - run: git config --global --add safe.directory "$PWD"
      - uses: dtolnay/rust-toolchain@master
        with: { toolchain: "1.100", components: "clippy, rustfmt" }
      - uses: actions/setup-python@v7
        with: { python-version-file: .python-version }
      - uses: actions/setup-node@v7
        with: { node-version: 26 }
      - uses: actions/setup-go@v7
        with: { go-version-file: interop/go/go.mod }
      - uses: actions/setup-java@v6
        with: { distribution: temurin, java-version: 25 }
      - uses: stCarolas/setup-maven@v5
        with: { maven-version: 3.10.3 }
      - uses: Swatinem/rust-cache@v2
        with: { key: "${{ matrix.part }}", cache-on-failure: true }
      - run: .ci/part ${{ matrix.part }}
