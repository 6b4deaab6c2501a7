#!/usr/bin/env bash
# cloudnative-pg.sh COMMAND... : runs a command if an operator of CloudNativePG runs in the cluster of KUBECONFIG, and skips it otherwise.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"

ready=$(kubectl get deployments --all-namespaces --selector app.kubernetes.io/name=cloudnative-pg -o jsonpath='{.items[*].status.readyReplicas}')
[ -n "$ready" ] || skip "no operator of CloudNativePG runs in this Kubernetes"
exec "$@"
