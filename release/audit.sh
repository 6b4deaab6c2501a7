#!/usr/bin/env bash
# audit.sh [CHECK...] : checks the dependencies by deny.toml. The check `advisories` downloads RustSec's database.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
need_tool cargo-deny 0.19.0 "cargo install --locked cargo-deny"
cargo deny --locked check "$@"
