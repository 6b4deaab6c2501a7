# Runs one of seven shares of `make release-check` each night, so that each part runs once a week.
name: release-check
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      parts: {description: "The parts, with spaces between them. Default: the share of today."}
permissions:
  contents: read
jobs:
  share:
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    steps:
      # The parts `upgrade`, `released` and `arm64` build the last release.
      - uses: actions/checkout@v6
        with: {persist-credentials: false, fetch-depth: 0}
      - name: Free disk space for the build
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - name: Let tests mount a small volume without root
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - name: Install Rust
        run: rustup toolchain install 1.95 --profile minimal --component clippy,rustfmt && rustup default 1.95
      - name: Run the check
        env:
          CHOSEN: ${{ inputs.parts }}
        run: |
          if [ -n "$CHOSEN" ]; then choice="PARTS=$CHOSEN"; else choice="SHARE=$(date -u +%u)/7"; fi
          sudo env "PATH=$PATH" "RUSTUP_HOME=$HOME/.rustup" PGHERD_ENGINE=embedded CARGO_INCREMENTAL=0 make release-check MINUTES=300 "$choice"
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: release-check
          path: |
            e2e/release-check.tsv
            target/release-check
            target/e2e-logs
