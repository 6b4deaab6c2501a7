#!/usr/bin/env bash
# some-test.sh COMMAND... : runs `cargo test`, and fails if no test ran. Cargo reports success for a name that matches nothing.
set -euo pipefail
LOG=$(mktemp)
trap 'rm -f "$LOG"' EXIT

"$@" | tee "$LOG"
if ! grep -Eq '^test result: .* [1-9][0-9]* passed' "$LOG"; then
  echo "error: no test ran. T must be a part of a test's name." >&2
  exit 1
fi
