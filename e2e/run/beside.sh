#!/usr/bin/env bash
# beside.sh COMMAND... -- COMMAND... : runs two commands at the same time. If one fails, it stops the other, and repeats the last lines
# of the one that failed, because the other's output may have buried them.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"

# The commands that still run, and the files with their output, by process id.
declare -A RUNNING=() OUTPUT=()
TMP=$(mktemp -d)

# Each command gets a process group, so that one signal reaches all its children. The subshell and tee survive that signal,
# so they end only when those children have cleaned up.
start() {
  local output=$TMP/${#RUNNING[@]}
  set -m
  (
    trap : TERM
    "$@" 2>&1 | (trap '' TERM && exec tee "$output")
  ) </dev/null &
  set +m
  RUNNING[$!]=$* OUTPUT[$!]=$output
}

stop_running() {
  local pid
  for pid in "${!RUNNING[@]}"; do kill -- "-$pid" 2>/dev/null || true; done
  wait
  RUNNING=()
}

# collect PID : ends this script if that command has failed.
collect() {
  local command=${RUNNING[$1]} code=0
  wait "$1" || code=$?
  unset "RUNNING[$1]"
  [ "$code" != 0 ] || return 0
  # An installation of packages may finish first, because an interrupted dpkg needs a repair by hand.
  [ ! -e "$CACHE/apt.lock" ] || flock "$CACHE/apt.lock" true
  stop_running
  printf '\nerror: `%s` failed. Its last lines were:\n' "$command" >&2
  tail -n 25 "${OUTPUT[$1]}" >&2
  exit "$code"
}

trap 'stop_running; rm -rf "$TMP"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

first=()
while [ $# -gt 0 ] && [ "$1" != -- ]; do
  first+=("$1")
  shift
done
[ ${#first[@]} -gt 0 ] && [ $# -gt 1 ] || die "usage: beside.sh COMMAND... -- COMMAND..."
start "${first[@]}"
start "${@:2}"
# `wait -n` can miss a command that has ended before it is called.
while [ ${#RUNNING[@]} -gt 0 ]; do
  sleep 0.2
  for pid in "${!RUNNING[@]}"; do kill -0 "$pid" 2>/dev/null || collect "$pid"; done
done
