#!/usr/bin/env bash
# check-suites.sh : fails if a test is in no suite that `make ci` or `make test-long` runs, or if a suite's pattern matches no test.
# The tests of each suite are left in target/suites. A unit test in faults/suites.rs checks the faults.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/suite-lib.sh"

LISTS=$TARGET/suites
TMP=$(mktemp -d)
trap 'rm -rf "$TMP"' EXIT

# list PROFILE IGNORED [ARGUMENT...] : prints the program and the name of each test.
list() {
  NEXTEST_LOG=warn cargo nextest list --cargo-metadata "$TMP/cargo" --binaries-metadata "$TMP/programs" --message-format oneline \
    --profile "$1" --run-ignored "${@:2}" | sort
}

list_suites_that_run() {
  make --dry-run ci long-all PGHERD_RELEASED=any | grep -oP 'e2e/suite\.sh \K[a-z0-9-]+' | sort -u
}

need_nextest
cargo metadata --locked --format-version 1 >"$TMP/cargo"
cargo nextest list --workspace --locked --tests --benches --list-type binaries-only --message-format json >"$TMP/programs"
rm -rf "$LISTS"
mkdir -p "$LISTS"
suites=$(list_suites_that_run)
for suite in $suites; do
  describe_suite "$suite"
  list "$suite" "$IGNORED" >"$LISTS/$suite"
done
list default all >"$TMP/all"
sort -u "$LISTS"/* | comm -23 "$TMP/all" - | sed 's/^/this test is in no suite: /' >"$TMP/problems"

list default all --ignore-default-filter | cut -d ' ' -f 2 >"$TMP/names"
grep -oP 'test\(/\K[^/]+' .config/nextest.toml | sort -u | while read -r pattern; do
  grep -qP -- "$pattern" "$TMP/names" || echo "this pattern matches no test: $pattern"
done >>"$TMP/problems"

[ ! -s "$TMP/problems" ] || die "correct .config/nextest.toml:"$'\n'"$(cat "$TMP/problems")"
echo "Each of the $(wc -l <"$TMP/all") tests is in one of the $(wc -w <<<"$suites") suites."
