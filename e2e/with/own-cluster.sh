#!/usr/bin/env bash
# own-cluster.sh NUMBER COMMAND... : runs a command that sees an embedded cluster of its own, and takes that cluster down afterwards.
# Commands with different numbers can run at the same time. The command starts its cluster as usual, for example with `make cluster-up`.
# It needs root and cgroup v1.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"
. "$HERE/proc.sh"

# Prints the folder of this process's cgroup in each hierarchy.
list_own_cgroups() {
  local controllers path
  while IFS=: read -r _ controllers path; do
    controllers=${controllers#name=}
    echo "/sys/fs/cgroup/${controllers:-unified}${path%/}"
  done </proc/self/cgroup
}

# enter_cgroup FOLDER : creates the cgroup, and moves the calling shell into it.
enter_cgroup() {
  local file
  mkdir -p "$1"
  # A new cpuset has no processors and no memory, and refuses processes.
  for file in cpuset.cpus cpuset.mems; do
    [ ! -e "$1/$file" ] || cat "$1/../$file" >"$1/$file"
  done
  echo "$BASHPID" >"$1/cgroup.procs"
}

# The nodes of all clusters have the same names, and the faults find their victims among all processes.
# So each cluster gets its own view of the processes, of the cgroups and of /run.
run_isolated() { # NUMBER COMMAND...
  local folders folder rc=0
  mapfile -t folders < <(list_own_cgroups | sed "s|\$|/pgherd-$1|")
  (
    for folder in "${folders[@]}"; do enter_cgroup "$folder"; done
    export PGHERD_ENGINE=embedded PGHERD_CLUSTER_DIR=$STATE-$1 PGHERD_API_PORT=$((API_PORT + $1))
    exec unshare --cgroup --mount --pid --fork --mount-proc "$0" --inside "$@"
  ) || rc=$?
  find "${folders[@]}" -depth -type d -delete
  return "$rc"
}

run_inside() { # NUMBER COMMAND...
  local logs=$CHECKOUT/target/e2e-logs hierarchies hierarchy folder type options
  # A new mount shows only the cgroups of this namespace.
  mapfile -t hierarchies < <(awk '$3 ~ /^cgroup2?$/ {print $2, $3, $4}' /proc/mounts)
  for hierarchy in "${hierarchies[@]}"; do
    read -r folder type options <<<"$hierarchy"
    umount "$folder"
    mount -t "$type" -o "$options" cgroup "$folder"
  done
  # The new /run would hide the mounts that are inherited from the usual cluster, and down.sh could not unmount them.
  # A mount can disappear meanwhile with its container, so a failure is expected here. down.sh reports what remains.
  awk '$2 ~ /^\/run\// {print $2}' /proc/mounts | sort -r | xargs -r umount --lazy --quiet || true
  mount -t tmpfs -o mode=755 tmpfs /run
  mkdir -p "$logs/cluster-$1"
  mount --bind "$logs/cluster-$1" "$logs"
  trap '"$HERE/down.sh"' EXIT
  trap 'exit 130' INT
  "${@:2}"
}

if [ "${1:-}" = --inside ] && [ $$ = 1 ]; then
  run_inside "${@:2}"
  exit
fi
[[ $# -ge 2 && $1 = [1-9] ]] || die "usage: own-cluster.sh NUMBER COMMAND..., with a number from 1 to 9"
need_root
! cgroup_v2 || die "several clusters need cgroup v1, and this machine has cgroup v2"
mkdir -p "$CACHE"
exec 7>"$CACHE/cluster-$1.lock"
flock --nonblock 7 || die "another command has the cluster $1: choose another number"
# Ctrl-C reaches the command too. This script waits for it, and then deletes the cgroups.
trap : INT
run_isolated "$@"
