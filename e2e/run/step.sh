#!/usr/bin/env bash
# step.sh WHAT COMMAND... : runs a command, and says what it is and how long it took.
set -euo pipefail
# Seconds that all processors of the machine have worked. The cluster's processes are no children of the command.
busy() { awk '$1 == "cpu" {printf "%d", ($2 + $3 + $4 + $7 + $8) / 100}' /proc/stat 2>/dev/null || echo 0; }
what=$1
shift
printf '\n==> %s\n' "$what"
start=$SECONDS
before=$(busy)
rc=0
"$@" || rc=$?
if [ "$rc" = 0 ]; then
  printf '    %s: done in %ss (%s processor seconds)\n' "$what" $((SECONDS - start)) $(($(busy) - before))
else
  printf '    %s: FAILED after %ss (exit %s)\n' "$what" $((SECONDS - start)) "$rc" >&2
fi
exit "$rc"
