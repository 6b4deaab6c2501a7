#!/usr/bin/env bash
# run.sh : connects real client libraries with a cluster, with what its connection Secret says: when it is new, with an odd password,
# after a failover, and through the poolers. Call it by e2e/with/cluster.sh. The clients run on a node of the embedded Kubernetes, as a program of that network.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

NAMESPACE=clients
NAME=shop
FOLDER=$(mktemp -d)

stop() {
  kubectl delete namespace "$NAMESPACE" --ignore-not-found --wait=false >/dev/null
  rm -rf "$FOLDER"
}

read_key() { k get secret "$NAME-app" -o "go-template={{index .data \"$1\" | base64decode}}"; }

primary() { k get postgrescluster "$NAME" -o 'jsonpath={.status.primary}'; }

# The psql of the image, in a pod.
try_psql_of_image() {
  local found
  # shellcheck disable=SC2016
  found=$(k exec -i "$(primary)" -c postgres -- sh -c 'psql --version; psql -wXAtq -d "$(cat)" -c "select current_user"' \
    <"$FOLDER/keys/uri" 2>&1) || true
  if [ "$(tail -n 1 <<<"$found")" = "$(cat "$FOLDER/keys/username")" ]; then
    printf '%-28s %-10s %-12s works\n' "psql in the image" "$(awk 'NR == 1 {print $3}' <<<"$found")" uri
  else
    printf '%-28s %-10s %-12s FAILED: %s\n' "psql in the image" - uri "$(tr '\n' ' ' <<<"$found")"
    FAILED=1
  fi
}

try_all() {
  printf '\n%s\n' "$1"
  write_keys "$NAME-app" "$FOLDER/keys"
  on_node "$CLIENTS/all.sh" "$FOLDER/keys" || FAILED=1
  try_psql_of_image
}

all_ready() { [ "$(k get postgrescluster "$NAME" -o 'jsonpath={.status.readyInstances}')" = 2/2 ]; }
# The nodes learn a moment later than the status where a Service leads.
answers() { on_node env PGCONNECT_TIMEOUT=3 psql -wXAtq -d "$(read_key "$1")" -c "select 1"; }
is_ready() { k wait --for=condition=Ready --timeout=1s "postgrescluster/$NAME" && all_ready && answers uri && answers uri-ro; }
has_password() { [ "$(read_key uri)" != "$1" ] && answers uri && answers uri-ro; }
is_pooled() { [[ $(read_key host) == "$NAME-pooler."* && $(read_key host-ro) == "$NAME-pooler-ro."* ]] && is_ready; }
has_moved() { [ "$(primary)" != "$1" ] && is_ready; }

main() {
  local before
  [ "$(engine)" = embedded ] || die "the clients run in the network of the embedded Kubernetes; this is another one (e2e/cluster/README.md)"
  need_root
  "$CLIENTS/install.sh"
  install_pgherd
  trap stop EXIT
  # What an earlier run left behind goes first.
  kubectl delete namespace "$NAMESPACE" --ignore-not-found >/dev/null
  kubectl create namespace "$NAMESPACE" >/dev/null
  k apply -f "$CLIENTS/cluster.yaml"
  until_ok 300 "the cluster $NAME" is_ready
  FAILED=0
  try_all "A new cluster"

  before=$(read_key uri)
  k patch secret "$NAME-app" --type=merge -p '{"stringData":{"password":"p@ss/w#rd,=:%"}}'
  until_ok 180 "the password in PostgreSQL" has_password "$before"
  try_all "The password p@ss/w#rd,=:%"

  before=$(primary)
  k delete pod "$before"
  until_ok 300 "another primary than $before" has_moved "$before"
  try_all "After a failover from $before to $(primary)"

  k annotate postgrescluster "$NAME" pgherd.dev/accept-pooler-flaw=CVE-2026-145683
  k patch postgrescluster "$NAME" --type=merge \
    -p '{"spec":{"pooler":{},"replicaPooler":{"mode":"Transaction"},"roles":[{"name":"app","secret":{"via":"Pooler"}}]}}'
  until_ok 300 "a Secret that leads to the poolers" is_pooled
  try_all "Through the poolers"

  before=$(read_key uri)
  k patch secret "$NAME-app" --type=merge -p '{"stringData":{"password":"n@w/p#ss"}}'
  until_ok 180 "the password in PostgreSQL" has_password "$before"
  try_all "Through the poolers, with the password n@w/p#ss"
  [ "$FAILED" = 0 ] || die "not every client connects with what the Secret says"
}

main
