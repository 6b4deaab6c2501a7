#!/usr/bin/env bash
# scripts.sh [TEST...] : tests the scripts behind `make demo` and a release, with fakes of the programs that they call.
# It compiles nothing, installs nothing, and needs no cluster.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"
unset MAKEFLAGS MAKELEVEL PGHERD_ENGINE

# fake PROGRAM SCRIPT : replaces a program for the rest of the test.
fake() {
  printf '#!/bin/bash\n%s\n' "$2" >"bin/$1"
  chmod +x "bin/$1"
}

# exits_with CODE COMMAND... : runs the command, with its output in the file `said`.
exits_with() {
  local code=0
  timeout --kill-after=10 120 "${@:2}" >said 2>&1 </dev/null || code=$?
  [ "$code" = "$1" ] || die "expected the exit code $1, but got $code after: $(cat said)"
}
said() { grep -qE -- "$1" said || die "expected \"$1\" in: $(cat said)"; }
did_not_say() { ! grep -qE -- "$1" said || die "did not expect \"$1\" in: $(cat said)"; }

# The user is not root, and has neither Rust, Docker, a cluster nor any package.
pretend_bare_laptop() {
  local program
  fake id 'echo 1000'
  for program in cargo docker kubectl dpkg-query apt-get; do fake $program 'exit 1'; done
}

test_the_demo_sends_a_mac_to_docker_and_kind() {
  pretend_bare_laptop
  fake uname 'echo Darwin'
  fake sha256sum 'exit 127'
  exits_with 2 make -C "$CHECKOUT" demo
  said 'only on Debian and Ubuntu'
  said 'with-docker-and-kind'
}

test_the_demo_names_all_that_is_missing_before_it_builds() {
  pretend_bare_laptop
  exits_with 2 make -C "$CHECKOUT" demo
  said 'needs root'
  said 'needs Rust'
  said 'apt-get install gcc .* mmdebstrap .* busybox .* uidmap'
  said 'with-docker-and-kind'
  did_not_say 'building pgherd'
}

test_the_demo_needs_no_root_with_kind() {
  pretend_bare_laptop
  fake cargo 'echo cargo 1.999.0'
  fake dpkg-query 'echo install ok installed'
  fake docker 'exit 0'
  fake kind 'exit 0'
  exits_with 0 "$CHECKOUT/e2e/run/deps.sh" demo
}

test_the_demo_refuses_a_container_without_privileges() {
  pretend_bare_laptop
  fake id 'echo 0'
  fake unshare 'exit 1'
  exits_with 1 "$CHECKOUT/e2e/run/deps.sh" demo
  said 'needs network namespaces'
}

# `endless` has a child that holds the file `lock`, and prints many lines when it is stopped.
add_endless_step() {
  fake endless 'trap "seq 100; exit 1" TERM; flock lock sh -c "touch started; sleep 600" & wait'
  fake await_start 'until [ -e started ]; do sleep 0.1; done; rm started'
}

test_a_failed_step_stops_the_other_and_its_error_comes_last() {
  local steps
  add_endless_step
  fake broken 'await_start; echo the cause >&2; exit 7'
  for steps in 'broken -- endless' 'endless -- broken'; do
    # shellcheck disable=SC2086 # These are three arguments.
    exits_with 7 "$CHECKOUT/e2e/run/beside.sh" $steps
    [ "$(tail -n 1 said)" = 'the cause' ] || die "the error is not the last line of: $(cat said)"
    exits_with 0 flock lock true
  done
}

test_a_step_that_passes_does_not_hide_the_result_of_the_other() {
  exits_with 0 "$CHECKOUT/e2e/run/beside.sh" echo one -- echo two
  said one
  said two
  exits_with 1 "$CHECKOUT/e2e/run/beside.sh" true -- false
}

test_a_signal_stops_the_parallel_steps() {
  add_endless_step
  exits_with 143 bash -c '"$1" endless -- true & await_start; kill $!; wait $!' - "$CHECKOUT/e2e/run/beside.sh"
  exits_with 0 flock lock true
}

test_a_release_needs_the_tag_of_its_version() {
  local version
  version=$(sed -n 's/^version: //p' "$CHECKOUT/charts/pgherd/Chart.yaml")
  export REGISTRY_HOST=registry.example.com GITHUB_SERVER_URL=https://example.com GITHUB_REPOSITORY=Team/pgherd
  exits_with 0 env GITHUB_REF_NAME="v$version-rc.1" "$CHECKOUT/release/github.sh" check
  said 'registry.example.com/team'
  exits_with 1 env GITHUB_REF_NAME="v${version}1" "$CHECKOUT/release/github.sh" check
  said "use the tag v$version,"
}

test_the_docker_build_fits_its_jobs_to_the_memory_and_the_processors() {
  local case gib jobs
  fake nproc 'echo 10'
  for case in 64:10 7:2 1:1; do
    IFS=: read -r gib jobs <<<"$case"
    printf 'MemTotal: 99999999 kB\nMemAvailable: %s kB\n' $((gib * 1024 * 1024)) >meminfo
    exits_with 0 "$CHECKOUT/release/build-jobs.sh" meminfo
    said "^$jobs\$"
  done
  said 'Give Docker 8 GB'
}

TMP=$(mktemp -d)
trap 'rm -rf "$TMP"' EXIT
mapfile -t ALL < <(compgen -A function test_)
for name in "${@:-${ALL[@]}}"; do
  echo "$name"
  (
    mkdir -p "$TMP/$name/bin"
    cd "$TMP/$name"
    export PATH=$PWD/bin:$PATH KUBECONFIG=$PWD/kubeconfig PGHERD_CACHE=$PWD/cache PGHERD_CLUSTER_DIR=$PWD/cluster CARGO_TARGET_DIR=$PWD/target
    "$name"
  )
done
