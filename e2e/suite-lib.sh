# shellcheck shell=bash
# What a profile of .config/nextest.toml can't say about its suite. Sourced.
. "$(dirname "${BASH_SOURCE[0]}")/../release/lib.sh"

NEXTEST_VERSION=$(sed -n 's/^nextest-version = "\(.*\)"/\1/p' .config/nextest.toml)

# Installs nextest into the cache if it is missing: from conda-forge, or else from its source.
need_nextest() {
  local folder=$CACHE/tools/cargo-nextest-$NEXTEST_VERSION
  if [ -z "$CONDA" ] && ! PATH=$PATH:$folder/bin command -v cargo-nextest >/dev/null; then
    cargo install --locked --debug --root "$folder" "cargo-nextest@$NEXTEST_VERSION"
  fi
  need_tool cargo-nextest "$NEXTEST_VERSION" "cargo install --locked cargo-nextest"
}

# describe_suite NAME : sets IGNORED to nextest's choice of ignored tests, and PROGRAMS to the test programs that cargo builds.
# `--benches` stands for those that plain `cargo test` leaves out.
# shellcheck disable=SC2034
describe_suite() {
  case $1 in
    unit) IGNORED=default PROGRAMS=(--tests) ;;
    servers | all-servers | postgres-1[67]) IGNORED=default PROGRAMS=(--test agent --test streams --test verification) ;;
    fuzz-by-hand) IGNORED=default PROGRAMS=(--tests --test streams) ;;
    slow) IGNORED=only PROGRAMS=(--tests --benches) ;;
    with-postgres | large-archive) IGNORED=all PROGRAMS=(--lib) ;;
    lives) IGNORED=all PROGRAMS=(--test agent) ;;
    postgres-18) IGNORED=all PROGRAMS=(--lib --test agent) ;;
    e2e*) IGNORED=all PROGRAMS=(--test e2e) ;;
    sim*) IGNORED=all PROGRAMS=(--test sim) ;;
    model*) IGNORED=all PROGRAMS=(--test model --config profile.dev.package.pgherd-core.opt-level=3) ;;
    *) IGNORED=all PROGRAMS=(--test streams --test verification) ;;
  esac
}
