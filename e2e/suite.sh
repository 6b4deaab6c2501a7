#!/usr/bin/env bash
# suite.sh NAME [ARGUMENT...] : runs a suite of .config/nextest.toml. The arguments go to nextest, such as parts of tests' names.
# For the profile by-hand, they also name the package. It fails if no test runs.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/suite-lib.sh"

[ $# -gt 0 ] || die "usage: suite.sh NAME [ARGUMENT...]"
need_nextest
describe_suite "$1"
selection=(--workspace "${PROGRAMS[@]}" --run-ignored "$IGNORED")
[ "$1" != by-hand ] || selection=()
INSTA_UPDATE=no exec cargo nextest run --locked "${selection[@]}" --no-tests fail --profile "$@"
