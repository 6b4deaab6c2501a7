#!/usr/bin/env bash
# Gives the embedded cluster the storage classes of disks.yaml, until it is taken down. Run again, it starts their driver if that has died.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
. "$HERE/proc.sh"

is_registered() { [ -n "$(kubectl get csinode "$1" -o 'jsonpath={.spec.drivers[*].name}')" ]; }

main() {
  local node kubelets=()
  need_root
  is_embedded_up || die "the embedded cluster is not up: run \`make cluster-up\` first"
  exec 9>"$STATE/disks.lock"
  flock 9
  if alive csi; then return 0; fi
  "$HERE/build.sh" --csi
  use_cluster
  kubectl apply -f "$HERE/disks.yaml" >/dev/null
  mkdir -p "$STATE/disks"
  for node in "${NODES[@]}"; do kubelets+=("$node=$STATE/$node/kubelet"); done
  # With `ip netns exec`, the kubelets would not see the driver's mounts.
  ensure csi - nsenter --net=/run/netns/kcp "$(own_program csi)" "$STATE/addons.kubeconfig" "$STATE/disks" "${kubelets[@]}"
  for node in "${NODES[@]}"; do until_ok 60 "$node to know the storage driver ($STATE/log/csi.log)" is_registered "$node"; done
}

main
