# Runs the tests, compiles on a Mac, and tries the README's way with Docker and kind.
name: test
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - name: Free disk space for the build
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - name: Install Rust
        run: rustup toolchain install 1.95 --profile minimal --component clippy,rustfmt && rustup default 1.95
      # The runner has kind too, but only the embedded Kubernetes can inject faults. It needs root.
      - name: Run the tests
        run: sudo env "PATH=$PATH" "RUSTUP_HOME=$HOME/.rustup" PGHERD_ENGINE=embedded .ci/run
      - uses: actions/upload-artifact@v6
        if: failure()
        with: {name: e2e-logs, path: target/e2e-logs, if-no-files-found: ignore}

  mac:
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - name: Install Rust
        run: rustup toolchain install 1.95 --profile minimal --component clippy && rustup default 1.95
      - name: Build as CONTRIBUTING.md does
        run: cargo build --locked
      - name: Lint the product and its tests
        run: cargo clippy --locked --all-targets -- -D warnings
      - name: Run the unit tests
        run: cargo test --locked --no-fail-fast

  docker-and-kind:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - uses: azure/setup-helm@v4
      - uses: helm/kind-action@v1.14.0
        with: {cluster_name: kind}
      - name: Build and install pgherd as the README does
        run: |
          docker build -t localhost/pgherd:dev .
          kind load docker-image localhost/pgherd:dev
          helm install pgherd charts/pgherd -n pgherd-system --create-namespace --wait
      - name: Install the plugin as the tutorial does
        run: |
          docker build --target plugin --output target/plugin .
          docker cp target/plugin/kubectl-pgherd kind-control-plane:/usr/local/bin/
          docker exec kind-control-plane kubectl pgherd
      - name: Back up, fail over and restore
        run: PATH=$PWD/target/plugin:$PATH release/try.sh charts/postgres-cluster
