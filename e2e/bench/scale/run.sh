#!/usr/bin/env bash
# run.sh BENCH-SCALE PGHERD [ARGUMENT...] : starts a control plane without nodes, and runs bench-scale on it.
# All of it has its own network and process namespaces: it meets no other cluster, and no process outlives it.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../cluster/lib.sh"
. "$HERE/pki.sh"
CONTROL_IP=10.63.0.1
# The first address of the Services, for the API server's certificate.
API_SERVICE=10.96.0.1
NODES=()
LOGS=$(realpath -m "$TARGET/bench/scale-logs")

outside() {
  [ $# -ge 2 ] || die "usage: $0 BENCH-SCALE PGHERD [--clusters n] [PART...]"
  need_root
  need_packages curl etcd-server iproute2 openssl util-linux
  "$HERE/build.sh" kube-apiserver kube-controller-manager kubectl
  mkdir -p "$LOGS"
  exec 9>"$LOGS.lock"
  flock -n 9 || die "another run writes to $LOGS"
  rm -f "$LOGS"/*.log "$TARGET/bench/scale.json"
  STATE=$(mktemp -d -t pgherd-scale.XXXXXX)
  trap clean_up EXIT
  ln -s "$LOGS" "$STATE/log"
  unshare --net --pid --mount-proc --kill-child "$0" "$STATE" "$@" &
  wait $!
}

clean_up() {
  local pid
  # unshare ignores gentler signals.
  for pid in $(jobs -pr); do kill -KILL "$pid"; done
  until_ok 10 "the removal of $STATE" rm -rf "$STATE"
}

start() { # NAME COMMAND...
  "${@:2}" >"$LOGS/$1.log" 2>&1 &
  echo $! >"$STATE/$1.pid"
}

identities_up() {
  pki_up
  # In this group it is queued like a pod, and the API server counts its requests apart from those of the fake nodes.
  (cd "$STATE/pki" && certificate operator /O=system:serviceaccounts/CN=operator) >>"$LOGS/pki.log" 2>&1
  kubeconfig admin admin https://127.0.0.1:6443
  kubeconfig operator operator https://127.0.0.1:6443
  # The port of src/relay.rs.
  kubeconfig relayed operator https://127.0.0.1:6444
  export KUBECONFIG=$STATE/admin.kubeconfig KUBECACHEDIR=$STATE/cache
}

control_plane_up() {
  local pki=$STATE/pki
  start etcd etcd --data-dir "$STATE/etcd" --unsafe-no-fsync --log-level warn --quota-backend-bytes $((8 << 30)) \
    --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
    --listen-peer-urls http://127.0.0.1:2380
  start apiserver "$BIN/kube-apiserver" --etcd-servers=http://127.0.0.1:2379 --advertise-address=$CONTROL_IP \
    --tls-cert-file="$pki/apiserver.crt" --tls-private-key-file="$pki/apiserver.key" --client-ca-file="$pki/ca.crt" \
    --service-account-key-file="$pki/sa.pub" --service-account-signing-key-file="$pki/sa.key" \
    --service-account-issuer=https://kubernetes.default.svc.cluster.local --service-cluster-ip-range=10.96.0.0/16 \
    --authorization-mode=RBAC --endpoint-reconciler-type=none
  until_ok 180 "the API server ($LOGS/apiserver.log)" curl -fsS --max-time 5 --cacert "$pki/ca.crt" https://127.0.0.1:6443/readyz
  start controller-manager "$BIN/kube-controller-manager" --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0 \
    --controllers=statefulset --kube-api-qps=1000 --kube-api-burst=2000
  "$BIN/kubectl" create --validate=false -f "$CHECKOUT/crds" >/dev/null
  "$BIN/kubectl" create clusterrolebinding operator --clusterrole=cluster-admin --user=operator >/dev/null
  until_ok 60 "the custom resources" "$BIN/kubectl" wait --for=condition=Established --timeout=10s crd --all
}

inside() { # STATE BENCH-SCALE PGHERD ARGUMENT...
  STATE=$1
  # The fake nodes hold about a dozen connections for each cluster.
  ulimit -n "$(ulimit -Hn)"
  ip link set lo up
  ip address add $CONTROL_IP/32 dev lo
  # The pods' addresses, which src/fake_nodes/kubelet.rs gives out.
  ip route add local 10.64.0.0/16 dev lo
  identities_up
  log "starting the control plane; logs are in $LOGS"
  control_plane_up
  echo '17: localhost/pgherd-postgres:17' >"$STATE/images.yaml"
  exec "$2" --state "$STATE" --json "$TARGET/bench/scale.json" --pgherd "$3" "${@:4}"
}

if [ $$ = 1 ] && [ -d "${1:-}" ]; then inside "$@"; else outside "$@"; fi
