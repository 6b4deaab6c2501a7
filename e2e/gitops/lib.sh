# shellcheck shell=bash
# Installs Argo CD for the scripts of this folder. Sourced, never run.
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"

ARGOCD_VERSION=3.4.3
ARGOCD=$CACHE/argocd-$ARGOCD_VERSION
HEALTH_CHECKS=$CHECKOUT/examples/argocd/health-checks.yaml

# The command-line program contains the servers too. Its package lacks the CRDs, so they come from the Go module.
download_argocd() {
  local module
  conda_create "$ARGOCD" "argocd-cli=$ARGOCD_VERSION" redis-server=8.8.0 kubernetes-helm=3.19.0
  module=$(cd / && go mod download -json "github.com/argoproj/argo-cd/v3@v$ARGOCD_VERSION" | jq -r .Dir)
  install -D -m 644 -t "$ARGOCD/crds" "$module"/manifests/crds/{application,appproject}-crd.yaml
}

need_argocd() {
  [ ! -e "$ARGOCD/crds/appproject-crd.yaml" ] || return 0
  [ -n "$CONDA" ] || die "Argo CD comes from conda-forge: install micromamba, mamba or conda, and unset PGHERD_KUBERNETES"
  command -v go >/dev/null || need_packages golang-go
  mkdir -p "$CACHE/log"
  with_heartbeat "Argo CD $ARGOCD_VERSION" "$CACHE/log/argocd.log" download_argocd
}
