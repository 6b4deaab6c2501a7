#!/usr/bin/env bash
# foreign.sh : the demo leaves a cluster alone unless it is asked, and refuses one that has a namespace of its own names.
# The local cluster of KUBECONFIG plays the user's.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

OUT=$(mktemp -d)
trap 'kubectl delete namespace demo --ignore-not-found --wait=false >/dev/null; rm -rf "$OUT"' EXIT
kubectl delete namespace demo --ignore-not-found >/dev/null
kubectl create namespace demo >/dev/null
cp "$KUBECONFIG" "$OUT/kubeconfig"

says() { # WORDS [VARIABLE=VALUE...] COMMAND...
  local said
  said=$(env -u PGHERD_ENGINE -u PGHERD_REGISTRY KUBECONFIG="$OUT/kubeconfig" PGHERD_CLUSTER_DIR="$OUT/state" "${@:2}" 2>&1 </dev/null) || true
  [[ $said == *"$1"* ]] || {
    echo "error: ${*:2} should say \"$1\", and says: $said" >&2
    exit 1
  }
}
says "is left alone" e2e/cluster/cluster.sh ask
says "set PGHERD_REGISTRY" PGHERD_ENGINE=external e2e/cluster/cluster.sh ask
says "has a namespace demo that the demo did not make" PGHERD_ENGINE=external PGHERD_REGISTRY=localhost:5000/x e2e/cluster/cluster.sh ask
says "only the demo runs on an external cluster" PGHERD_ENGINE=external e2e/with/test-cluster.sh local true
[ ! -e "$OUT/state" ] || {
  echo "error: a cluster that was refused is remembered" >&2
  exit 1
}
mkdir "$OUT/state"
echo kind >"$OUT/state/engine"
says "skipped: " e2e/with/test-cluster.sh embedded false
