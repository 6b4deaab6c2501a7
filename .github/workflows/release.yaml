# Publishes a tag to the registry and the releases of the repository that runs this, and then tries the result on kind.
# CONTRIBUTING.md#release has the steps around it.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
env:
  REGISTRY_HOST: ghcr.io
  RUSTUP_TOOLCHAIN: "1.95"
jobs:
  compile:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - run: release/github.sh check
      - name: Install the compilers
        run: |
          sudo apt-get update
          sudo apt-get install -y gcc-aarch64-linux-gnu libc6-dev-arm64-cross gcc-mingw-w64-x86-64-win32
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: release/compile.sh target/programs linux/amd64 linux/arm64 windows/amd64
      - uses: actions/upload-artifact@v6
        with: {name: programs, path: target/programs}

  compile-for-macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Compile the plugin
        run: |
          cargo build --release --locked --target aarch64-apple-darwin --package pgherd-plugin
          mkdir -p target/programs/darwin/arm64
          cp target/aarch64-apple-darwin/release/kubectl-pgherd target/programs/darwin/arm64/
      - uses: actions/upload-artifact@v6
        with: {name: programs-for-macos, path: target/programs}

  # Only this job may write, so the build scripts of dependencies never see a token that can publish.
  publish:
    needs: [compile, compile-for-macos]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - uses: actions/download-artifact@v7
        with: {path: target/programs, merge-multiple: true}
      - name: Restore the permissions that artifacts lose
        run: chmod -R +x target/programs
      - run: sudo apt-get update && sudo apt-get install -y buildah
      - run: docker login "$REGISTRY_HOST" --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
      - run: PROGRAMS=$PWD/target/programs release/github.sh publish

  try:
    needs: publish
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        way: [helm, yaml]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - uses: azure/setup-helm@v4
      - uses: helm/kind-action@v1.14.0
      - run: release/github.sh try ${{ matrix.way }}
