#!/usr/bin/env bash
# cloudnative-pg.sh COMMAND... : runs a command if an operator of CloudNativePG runs in the cluster of KUBECONFIG, and skips it otherwise.
# The release check makes a new cluster, so PGHERD_CLOUDNATIVE_PG can name a folder to install from: it has image.tar and manifest.yaml.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"

OPERATOR=(deployments --all-namespaces --selector app.kubernetes.io/name=cloudnative-pg)

if [ -n "${PGHERD_CLOUDNATIVE_PG:-}" ]; then
  "$HERE/load-image.sh" "$PGHERD_CLOUDNATIVE_PG/image.tar"
  kubectl apply --server-side -f "$PGHERD_CLOUDNATIVE_PG/manifest.yaml" >/dev/null
  kubectl wait --for=condition=Available --timeout=5m "${OPERATOR[@]}"
fi
ready=$(kubectl get "${OPERATOR[@]}" -o jsonpath='{.items[*].status.readyReplicas}')
[ -n "$ready" ] || skip "no operator of CloudNativePG runs in this Kubernetes, and PGHERD_CLOUDNATIVE_PG names none to install"
exec "$@"
