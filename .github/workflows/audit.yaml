# Checks the dependencies for vulnerabilities, licences and sources. It also runs each week, because advisories appear without a commit.
name: audit
on:
  push:
    branches: [main]
  pull_request:
    paths: [Cargo.lock, "**/Cargo.toml", deny.toml, release/audit.sh, .github/workflows/audit.yaml]
  schedule:
    - cron: "17 5 * * 1"
permissions:
  contents: read
jobs:
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - name: Install Rust
        run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - name: Install cargo-deny
        run: cargo install --locked cargo-deny --version 0.19.0
      - name: Check the dependencies
        run: make audit
