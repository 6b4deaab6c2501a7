#!/usr/bin/env bash
# test-long.sh FOLDER PART... : runs `make long-PART` for each part, and goes on after a failure. At the end it lists each part's minutes
# and result, and the tests that failed. FOLDER gets the output of each part.
set -euo pipefail
LOGS=$1
shift
SUMMARY=() FAILED=()

# list_failures LOG : prints the tests that nextest reports as failed, the faults and the seeds that failed,
# the errors with which programs ended, and the steps that step.sh reports as failed.
list_failures() {
  awk '/^ +(FAIL|TIMEOUT|SIG[A-Z]+)[^[]* \[/ || /[0-9] Fail(:|$)/ || /^(seed [0-9]+ FAILED|Error): / || /^    .*: FAILED after / {if (!seen[$0]++) print}' "$1"
}

run_part() {
  local start=$SECONDS result=passed log=$LOGS/$1.log tenths
  printf '\n======== %s\n' "$1"
  if ! make "long-$1" 2>&1 | tee "$log"; then
    result=FAILED
    FAILED+=("$1")
  elif grep -q '^skipped: ' "$log"; then
    result="passed, but skipped tests"
  fi
  tenths=$(((SECONDS - start + 3) / 6))
  SUMMARY+=("$(printf '%-14s %5d.%d  %s' "$1" $((tenths / 10)) $((tenths % 10)) "$result")")
}

print_summary() {
  local part
  printf '\n%-14s %7s  %s\n' part minutes result
  printf '%s\n' "${SUMMARY[@]}"
  for part in "${FAILED[@]}"; do
    printf '\n%s failed. Its output is in %s\n' "$part" "$LOGS/$part.log"
    list_failures "$LOGS/$part.log"
  done
  [ ${#FAILED[@]} = 0 ] || printf '\nTo run only these parts: make test-long PARTS="%s"\n' "${FAILED[*]}"
}

mkdir -p "$LOGS"
trap print_summary EXIT
# Without this trap, Ctrl-C would count as one more failure, and the next part would start.
trap 'SUMMARY+=("The run was interrupted in the part $part."); exit 130' INT TERM
for part in "$@"; do run_part "$part"; done
[ ${#FAILED[@]} = 0 ]
