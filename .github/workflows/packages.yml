name: packages
on:
  push: { tags: ["v*"] }
  pull_request: { paths: ["packaging/**", ".github/workflows/packages.yml"] }
  workflow_dispatch:
permissions: { contents: read }

jobs:
  packages:
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - run: rustup default 1.100 && sudo apt-get update && sudo apt-get install -y rpm
      - uses: actions/setup-java@v6
        with: { distribution: temurin, java-version: 25 }
      - uses: stCarolas/setup-maven@v5
        with: { maven-version: 3.10.3 }
      - uses: actions/setup-python@v7
        with: { python-version-file: .python-version }
      - uses: mamba-org/setup-micromamba@v3
      # A release is built from its sources alone.
      - if: github.event_name != 'push'
        uses: Swatinem/rust-cache@v2
        with: { workspaces: ". -> target/pgo" }
      - run: packaging/with-sysroot cargo xtask pgo && mkdir target/dist
      - run: for kind in archive deb rpm; do "packaging/build-$kind" target/pgo/release/postroad target/dist; done
      - run: packaging/sbom.py broker target/dist && packaging/sbom.py mqi target/dist
      - run: sudo packaging/with-sysroot packaging/test-archive target/dist/*.tar.gz
      - run: sudo packaging/test-package target/dist/postroad_*.deb && sudo packaging/test-package target/dist/*.rpm
      - run: packaging/with-sysroot cargo xtask mqi target/mqi && packaging/build-mqi-deb target/mqi target/dist
      - if: matrix.architecture == 'amd64'
        run: cargo xtask jms target/jms/release && packaging/build-jms-archive target/jms/release target/dist
      - if: matrix.architecture == 'amd64'
        run: packaging/sbom.py jms target/dist target/jms/release
      - run: sudo --preserve-env=HOME env "PATH=$PATH" packaging/test-image target/pgo/release/postroad
      - run: docker build -t postroad -f packaging/Containerfile . && docker run --rm postroad --version
      - run: docker save --output target/image-${{ matrix.architecture }}.tar postroad
      - uses: actions/upload-artifact@v7
        with: { name: "dist-${{ matrix.architecture }}", path: target/dist }
      - uses: actions/upload-artifact@v7
        with: { name: "image-${{ matrix.architecture }}", path: target/image-*.tar }

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false, fetch-depth: 0 }
      - run: rustup default 1.100 && packaging/test-install

  release:
    if: github.event_name == 'push'
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions: { contents: write, packages: write }
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - uses: actions/download-artifact@v8
        with: { pattern: dist-*, path: target/dist, merge-multiple: true }
      - uses: actions/download-artifact@v8
        with: { pattern: image-*, path: target, merge-multiple: true }
      # Registries take only lower-case names.
      - run: echo "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}" >> "$GITHUB_ENV" && echo "VERSION=${GITHUB_REF_NAME#v}" >> "$GITHUB_ENV"
      - run: packaging/finish-release "$GITHUB_REF_NAME" "$IMAGE" target/dist
        env:
          POSTROAD_SIGNING_KEY: ${{ secrets.POSTROAD_SIGNING_KEY }}
      - name: Publish the image
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
          for architecture in amd64 arm64; do
            docker load --input "target/image-$architecture.tar"
            docker tag postroad "$IMAGE:$VERSION-$architecture"
            docker push "$IMAGE:$VERSION-$architecture"
          done
          docker buildx imagetools create --tag "$IMAGE:$VERSION" "$IMAGE:$VERSION-amd64" "$IMAGE:$VERSION-arm64"
      - name: Publish the chart
        run: |
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
          helm push "target/dist/postroad-$VERSION.tgz" "oci://${IMAGE%/*}/charts"
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file target/dist/NOTES.md target/dist/postroad* target/dist/SHA256SUMS* target/dist/release-key.gpg
