# Runs the parts of `make test-long` in turns, so that each of them runs once a week.
name: test-long
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      parts: {description: "The parts, with spaces between them. Default: those of today."}
permissions:
  contents: read
jobs:
  turn:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.choose.outputs.parts }}
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - id: choose
        env:
          CHOSEN: ${{ inputs.parts }}
        run: |
          parts=${CHOSEN:-$(make long-turn)}
          echo "parts=$(jq -cn --arg parts "$parts" '[$parts | scan("[a-z0-9-]+")]')" >>"$GITHUB_OUTPUT"

  part:
    needs: turn
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.turn.outputs.parts) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      # The parts `upgrade`, `released` and `arm64` build the last release.
      - uses: actions/checkout@v6
        with: {persist-credentials: false, fetch-depth: 0}
      - name: Free disk space for the build
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - name: Let tests mount a small volume without root
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - name: Install Rust
        run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - name: Run the part
        env:
          PART: ${{ matrix.part }}
        run: sudo env "PATH=$PATH" "RUSTUP_HOME=$HOME/.rustup" PGHERD_ENGINE=embedded CARGO_INCREMENTAL=0 make test-long PARTS="$PART"
      - uses: actions/upload-artifact@v6
        if: failure()
        with: {name: "logs-${{ matrix.part }}", path: target/e2e-logs, if-no-files-found: ignore}
