#!/usr/bin/env bash
# Gives each volume claim a folder on its node, and deletes the volumes that are released. up.sh keeps it running.
# It answers to the name of kind's provisioner, so the tests can create the same storage classes on both. That program itself
# would have to be compiled, which takes minutes.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
export KUBECONFIG=$STATE/addons.kubeconfig PATH=$BIN:$PATH
PROVISIONER=rancher.io/local-path

# provision NAMESPACE CLAIM UID NODE CLASS SIZE MODES
provision() {
  local name=pvc-$3 folder=$STATE/$4/volumes/pvc-$3 policy
  if kubectl get persistentvolume "$name" >/dev/null 2>&1; then return 0; fi
  policy=$(kubectl get storageclass "$5" -o 'jsonpath={.reclaimPolicy}')
  mkdir -p "$folder"
  chmod 777 "$folder"
  # The type is local, so that the kubelet applies fsGroup as it does to a real disk.
  kubectl create --validate=false -f - <<YAML
apiVersion: v1
kind: PersistentVolume
metadata: {name: $name, annotations: {pv.kubernetes.io/provisioned-by: $PROVISIONER}}
spec:
  claimRef: {namespace: "$1", name: "$2", uid: "$3"}
  storageClassName: "$5"
  capacity: {storage: "$6"}
  accessModes: [$7]
  persistentVolumeReclaimPolicy: $policy
  local: {path: "$folder"}
  nodeAffinity:
    required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [$4]}]}]}
YAML
}

delete() { # VOLUME
  [[ $1 =~ ^pvc-[0-9a-f-]{36}$ ]] || return 0
  rm -rf --one-file-system "${STATE:?}"/*/volumes/"$1"
  kubectl delete persistentvolume "$1" --ignore-not-found --wait=false
}

# follow KIND FILTER ACTION : runs the action with the words that jq's filter prints for an object, whenever one changes.
# Each minute the watch begins again with all objects. That repeats an action that failed, and outlasts an outage of the API server.
follow() {
  local words
  while true; do
    timeout 60 kubectl get "$1" --all-namespaces --watch -o json | jq --unbuffered -r --arg provisioner $PROVISIONER "$2" |
      while read -ra words; do
        # As a job of its own, the action ends at its first error, and this loop goes on.
        "$3" "${words[@]}" </dev/null &
        wait $! || log "failed to $3 ${words[*]}"
      done &
    # The pause keeps this loop from spinning while the API server is unreachable.
    wait $! || sleep 1
  done
}

follow persistentvolumeclaims '
  select(.metadata.annotations["volume.kubernetes.io/storage-provisioner"] == $provisioner)
  | .metadata.annotations["volume.kubernetes.io/selected-node"] as $node
  | select($node and (.spec.volumeName | not) and (.metadata.deletionTimestamp | not))
  | [(.metadata | .namespace, .name, .uid), $node, (.spec | .storageClassName, .resources.requests.storage, (.accessModes | join(",")))]
  | join(" ")' provision &
follow persistentvolumes '
  select(.metadata.annotations["pv.kubernetes.io/provisioned-by"] == $provisioner and (.metadata.deletionTimestamp | not))
  | select(.status.phase == "Released" and .spec.persistentVolumeReclaimPolicy == "Delete")
  | .metadata.name' delete
