#!/usr/bin/env bash
# cluster.sh ask|engine|build|up|down|status|kubeconfig : a Kubernetes for demo and tests:
#   kind      where docker works and kind is there: a kind cluster called pgherd, three workers
#   embedded  else: three nodes as processes of this machine (root)
#   external  the cluster of KUBECONFIG, only on request and only for the demo
# PGHERD_ENGINE names one of them. ask offers the external one, and engine prints the choice.
# build makes the programs that up starts, and starts nothing.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
. "$HERE/external.sh"
PATH=$PATH:$BIN

choose() {
  if [ -n "${PGHERD_ENGINE:-}" ]; then
    echo "$PGHERD_ENGINE"
  elif [ -e "$STATE/engine" ]; then
    engine # up twice is the same one
  elif command -v docker >/dev/null && docker info >/dev/null 2>&1 && command -v kind >/dev/null; then
    echo kind
  else
    echo embedded
  fi
}

refuse_second_engine() {
  [ ! -e "$STATE/engine" ] || [ "$(choose)" = "$(engine)" ] ||
    die "a cluster of the engine $(engine) is up, but PGHERD_ENGINE=$(choose): run \`make cluster-down\` first"
}

ask() {
  refuse_second_engine
  if [ "$(choose)" = external ] || { [ -z "${PGHERD_ENGINE:-}" ] && [ ! -e "$STATE/engine" ] && external_wanted; }; then
    choose_external
  fi
}

kind_up() {
  "$HERE/build.sh" --tools-only
  mkdir -p "$STATE"
  if ! kind get clusters 2>/dev/null | grep -qx pgherd; then
    rm -f "$STATE"/loaded-*
    kind create cluster --name pgherd --kubeconfig "$STATE/admin.kubeconfig" --wait 180s --config - <<C
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes: [{role: control-plane}, {role: worker}, {role: worker}, {role: worker}]
C
  fi
  kind export kubeconfig --name pgherd --kubeconfig "$STATE/admin.kubeconfig"
  echo kind >"$STATE/engine"
}

build() {
  case $(choose) in
    embedded) "$HERE/build.sh" ;;
    *) "$HERE/build.sh" --tools-only ;;
  esac
}

up() {
  refuse_second_engine
  case $(choose) in
    external) external_up ;;
    kind) kind_up ;;
    embedded)
      need_root
      "$HERE/build.sh"
      "$HERE/up.sh"
      ;;
    *) die "PGHERD_ENGINE must be embedded, kind or external, not $(choose)" ;;
  esac
}

down() {
  case $(engine) in
    external) external_down ;;
    kind)
      kind delete cluster --name pgherd --kubeconfig "$STATE/admin.kubeconfig"
      rm -rf "$STATE"
      ;;
    embedded) "$HERE/down.sh" ;;
  esac
}

case ${1:-} in
  ask) ask ;;
  engine) choose ;;
  build) build ;;
  up) up ;;
  down) down ;;
  status) exec "$HERE/status.sh" ;;
  kubeconfig)
    use_cluster
    echo "$KUBECONFIG"
    ;;
  *) die "usage: cluster.sh ask|engine|build|up|down|status|kubeconfig" ;;
esac
