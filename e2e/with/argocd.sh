#!/usr/bin/env bash
# argocd.sh COMMAND... : runs a command while Argo CD, with the health checks of examples/argocd, serves the cluster of KUBECONFIG.
# Applications go into the namespace argocd, and name their repository as file:///PATH. The logs are in target/e2e-logs/argocd.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../gitops/lib.sh"

GITOPS=$CHECKOUT/e2e/gitops
LOGS=$CHECKOUT/target/e2e-logs/argocd

install_objects() {
  kubectl apply --server-side -f "$ARGOCD/crds"
  until_ok 60 "the CRDs of Argo CD" kubectl wait --for=condition=Established -f "$ARGOCD/crds"
  own_namespace argocd
  delete_applications
  kubectl --namespace argocd apply -f "$GITOPS/settings.yaml"
  kubectl --namespace argocd patch configmap argocd-cm --patch-file "$HEALTH_CHECKS"
}

# No controller runs at this point, so nothing else would remove their finalizers.
delete_applications() {
  kubectl --namespace argocd get applications -o name |
    xargs -r kubectl --namespace argocd patch --type=merge -p '{"metadata": {"finalizers": null}}'
  kubectl --namespace argocd delete applications --all
}

# The controller can't bind its ports to the loopback address, so Argo CD gets a network of its own. A socket leads from there to the
# API server. The PID namespace ends all of its processes together.
start_servers() {
  local server
  server=$(kubectl config view --minify -o jsonpath='{.clusters[0].cluster.server}')
  kubectl config view --minify --flatten | sed "s|$server|https://127.0.0.1:6443|" >"$TMP/kubeconfig"
  socat "UNIX-LISTEN:$TMP/api.sock,fork,backlog=256" "TCP:${server#https://}" 2>"$LOGS/socat.log" &
  PATH=$ARGOCD/bin:$PATH unshare --net --pid --mount-proc --kill-child "$GITOPS/servers.sh" "$TMP" "$LOGS" &
  until_ok 120 "Argo CD to start (see $LOGS)" test -e "$TMP/ready"
}

clean_up() {
  # unshare ignores SIGTERM.
  { jobs -pr | xargs -r kill -KILL && wait; } 2>/dev/null
  rm -rf "$TMP"
  delete_applications
  kubectl delete namespace argocd
  kubectl delete -f "$ARGOCD/crds"
}

need_root
need_argocd
mkdir -p "$LOGS"
TMP=$(mktemp -d)
trap 'clean_up >/dev/null' EXIT
install_objects >/dev/null
start_servers
"$@"
