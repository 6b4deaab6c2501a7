#!/usr/bin/env bash
# Makes the nodes of the embedded cluster enforce NetworkPolicies, until the cluster is taken down. Run again, it starts only what
# has died. The processes and their rules live in the nodes' namespaces and cgroups, so they freeze and disappear with the nodes.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
. "$HERE/proc.sh"

# start_enforcer NODE : the variables make it notice a broken connection to the API server after 7 seconds instead of 45.
start_enforcer() {
  ensure "enforcer-$1" "$(freezer_of "$1")/system/cgroup.procs" nsenter --net="/run/netns/$1" \
    env NODE_NAME="$1" HTTP2_READ_IDLE_TIMEOUT_SECONDS=2 HTTP2_PING_TIMEOUT_SECONDS=5 \
    "$(own_program enforcer)" "$STATE/addons.kubeconfig" "$1"
}

# is_enforcing NODE : kube-router writes this rule together with the rules of the pods.
is_enforcing() {
  alive "enforcer-$1" && [[ $(nsenter --net="/run/netns/$1" iptables-save -t filter) = *'0x20000/0x20000 -j ACCEPT'* ]]
}

main() {
  local node missing=()
  need_root
  is_embedded_up || die "the embedded cluster is not up: run \`make cluster-up\` first"
  exec 9>"$STATE/enforce.lock"
  flock 9
  for node in "${NODES[@]}"; do is_enforcing "$node" || missing+=("$node"); done
  [ ${#missing[@]} -gt 0 ] || return 0
  "$HERE/build.sh" --enforcer
  for node in "${missing[@]}"; do start_enforcer "$node"; done
  for node in "${missing[@]}"; do
    until_ok 120 "$node to enforce NetworkPolicies ($STATE/log/enforcer-$node.log)" is_enforcing "$node"
  done
  log "the nodes enforce NetworkPolicies"
}

main
