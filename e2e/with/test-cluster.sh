#!/usr/bin/env bash
# test-cluster.sh local|embedded COMMAND... : as cluster.sh, for tests. They replace CRDs and close nodes, so they refuse an
# external cluster. With `embedded`, kind skips them. Unlike the demo, they run on nodes that enforce NetworkPolicies,
# and under the admission rules of e2e/cluster/rules.yaml.
# Without a command, this only checks the kind of cluster.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"
case ${PGHERD_ENGINE:-},$(engine),$1 in
  *external,*) die "only the demo runs on an external cluster: run \`make cluster-down\`, and unset PGHERD_ENGINE" ;;
  *,kind,embedded) skip "this needs the embedded Kubernetes (PGHERD_ENGINE=embedded)" ;;
  *)
    [ $# -gt 1 ] || exit 0
    # The enforcer knows only IPv4.
    if is_embedded_up && [ "$IP_FAMILY" = 4 ]; then "$HERE/enforce.sh"; fi
    "$CHECKOUT/e2e/with/cluster.sh" kubectl apply -f "$HERE/rules.yaml" >/dev/null
    exec "$CHECKOUT/e2e/with/cluster.sh" "${@:2}"
    ;;
esac
