#!/usr/bin/env bash
# parts.sh ARGUMENT... : builds the program in e2e/runner, and runs it in the root of the checkout. `--help` describes it.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"
cd "$CHECKOUT"

# With the whole workspace, its dependencies get the features that all other builds give them, so they are compiled only once.
cargo build --quiet --workspace --locked --bin run-tests
# The minutes of a check include this build.
if [ "${1:-}" = check ]; then set -- "$@" --spent "$SECONDS"; fi
exec "$TARGET/$(rustc -vV | sed -n 's/^host: //p')/debug/run-tests" "$@"
