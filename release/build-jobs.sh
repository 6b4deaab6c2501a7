#!/usr/bin/env bash
# build-jobs.sh [MEMINFO] : prints how many compiler processes fit into the available memory, but no more than there are processors.
# Cargo's default is one for each processor, which can exhaust a virtual machine with many cores, such as Docker's on a Mac.
set -euo pipefail

# The largest compiler process takes about this much.
KIB_PER_JOB=$((3 * 1024 * 1024))

available=$(awk '$1 == "MemAvailable:" { print $2 }' "${1:-/proc/meminfo}")
fitting=$((available / KIB_PER_JOB))
processors=$(nproc)
if [ "$fitting" = 0 ]; then
  echo "warning: only $((available / 1024)) MiB of memory are available, so the compiler may be killed. Give Docker 8 GB." >&2
  fitting=1
fi
echo $((fitting < processors ? fitting : processors))
