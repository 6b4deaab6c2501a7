# shellcheck shell=bash
# The demo on the cluster of KUBECONFIG. That may be production: no request goes there before the user has agreed, and nothing
# that was there before is changed. Sourced.

DEMO_NAMESPACES=(demo minio pgherd-system)

# Reads the files only.
current_context() {
  command -v kubectl >/dev/null || "$HERE/build.sh" kubectl >&2
  kubectl config current-context 2>/dev/null
}

# True if the user's kubectl has a cluster, in KUBECONFIG or in ~/.kube/config, and the user wants the demo there.
external_wanted() {
  local context answer=
  command -v kubectl >/dev/null && [ "${KUBECONFIG:-}" != "$STATE/admin.kubeconfig" ] || return 1
  context=$(current_context) || return 1
  if [ -t 0 ]; then
    echo "kubectl uses the context \"$context\". There the demo would add CRDs, cluster-wide rights and the namespaces ${DEMO_NAMESPACES[*]}."
    read -r -p "Use \"$context\" instead of a local Kubernetes? [y/N] " answer || true
  fi
  if [[ $answer =~ ^([yY]|yes)$ ]]; then return 0; fi
  echo "The context \"$context\" is left alone (PGHERD_ENGINE=external uses it)."
  return 1
}

refuse_what_is_there() { # CONTEXT
  local namespace others ours crd
  others=$(kubectl --request-timeout=10s get namespaces -l "${MADE_HERE/=/!=}" -o name) || die "could not list the namespaces of \"$1\""
  for namespace in "${DEMO_NAMESPACES[@]}"; do
    if grep -qx "namespace/$namespace" <<<"$others"; then
      die "\"$1\" has a namespace $namespace that the demo did not make. Nothing was changed; use another cluster"
    fi
  done
  ours=$(kubectl get namespace pgherd-system --ignore-not-found -o name)
  crd=$(kubectl get crd postgresclusters.pgherd.dev --ignore-not-found -o name)
  [ -n "$ours" ] || [ -z "$crd" ] || die "\"$1\" has pgherd's CRDs already. Nothing was changed; use another cluster"
}

remember_external() {
  local context registry=${PGHERD_REGISTRY:-}
  context=$(current_context) || die "PGHERD_ENGINE=external, but KUBECONFIG names no current context"
  if [ -z "$registry" ] && [ -t 0 ]; then read -r -p "A registry that you can push to and its nodes can pull from (host/path): " registry; fi
  is_registry "$registry" || die "set PGHERD_REGISTRY=host/path to a registry that you can push to and \"$context\" can pull from"
  refuse_what_is_there "$context"
  mkdir -p "$STATE"
  # The first file of a KUBECONFIG decides the context, so `kubectl config use-context` in another shell does not move the demo.
  kubectl config --kubeconfig "$STATE/context" set current-context "$context" >/dev/null
  tr : '\n' <<<"$STATE/context:${KUBECONFIG:-$HOME/.kube/config}" | grep . | xargs -d '\n' realpath -m | paste -sd: >"$STATE/external"
  echo "$registry" >"$STATE/registry"
  echo external >"$STATE/engine"
}

# Checks the cluster and names it; changes nothing in it.
choose_external() {
  [ "$(engine)" = external ] && [ -e "$STATE/context" ] || remember_external
  use_cluster
  refuse_what_is_there "$(current_context)"
  echo "Using the context \"$(current_context)\", with images in $(registry), until \`make cluster-down\`."
}

external_up() {
  "$HERE/build.sh" --tools-only
  need_packages skopeo
  choose_external
  own_namespace pgherd-system
}

# Deletes nothing there: by now the operator and the store may hold databases of the user's.
external_down() {
  use_cluster
  cat <<T
Nothing was deleted in the context "$(current_context)". To remove the demo from it:
    kubectl delete namespace demo
    helm uninstall pgherd -n pgherd-system
    kubectl delete namespace -l $MADE_HERE
    kubectl delete -f crds/      # deletes every PostgresCluster
T
  rm -f "$STATE"/{engine,external,context,registry}
  rmdir "$STATE" 2>/dev/null || true
}
