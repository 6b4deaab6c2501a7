#!/usr/bin/env bash
# nextest.sh ARGUMENT... : runs cargo-nextest, and installs it into the cache if it is missing: from conda-forge, or else from its source.
# If PGHERD_RESULTS names a file, it gets a line of JSON when each test starts and ends.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../release/lib.sh"

install_nextest() {
  local version folder
  version=$(sed -n 's/^nextest-version = "\(.*\)"/\1/p' .config/nextest.toml)
  folder=$CACHE/tools/cargo-nextest-$version
  if [ -z "$CONDA" ] && ! PATH=$PATH:$folder/bin command -v cargo-nextest >/dev/null; then
    cargo install --locked --debug --root "$folder" "cargo-nextest@$version"
  fi
  need_tool cargo-nextest "$version" "cargo install --locked cargo-nextest"
}

# A list of tests is the only thing on standard output.
install_nextest >&2
export INSTA_UPDATE=no
[ -n "${PGHERD_RESULTS:-}" ] || exec cargo nextest "$@"
NEXTEST_EXPERIMENTAL_LIBTEST_JSON=1 exec cargo nextest "$@" --message-format libtest-json-plus >>"$PGHERD_RESULTS"
