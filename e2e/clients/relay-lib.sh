# shellcheck shell=bash
# The cluster of relay.yaml, shared by lost-node.sh and bench-relay.sh. Sourced. The caller sets NAMESPACE and FOLDER.
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

INSTANCES=app.kubernetes.io/name=postgresql,pgherd.dev/cluster=shop
POOLERS=app.kubernetes.io/name=pgbouncer,pgherd.dev/cluster=shop
RELAYS=pgherd.dev/relay-of=shop

read_status() { k get postgrescluster shop -o "jsonpath={.status.$1}"; }
node_of() { k get pod "$1" -o 'jsonpath={.spec.nodeName}'; }
# list_pods SELECTOR : prints the name, the node and the address of each.
list_pods() { k get pods --selector "$1" -o 'jsonpath={range .items[*]}{.metadata.name} {.spec.nodeName} {.status.podIP}{"\n"}{end}'; }

# Other users can read a program's arguments, so the password goes into a file.
read_uri() { sed -E 's|^([^:]*://[^:]*):[^@]*@|\1@|' "$FOLDER/$1"; }
# as_role ROLE COMMAND... : runs a program of libpq on the node, with the role's password for any host.
as_role() {
  (umask 077 && sed -E 's/^[^:]*:[^:]*:/*:*:/' "$FOLDER/$1/pgpass" >"$FOLDER/pgpass-$1")
  on_node env PGPASSFILE="$FOLDER/pgpass-$1" PGCONNECT_TIMEOUT=5 "${@:2}"
}
# sql ROLE KEY STATEMENTS
sql() { as_role "$1" psql -wXAtq -v ON_ERROR_STOP=1 -d "$(read_uri "$1/$2")" -c "$3"; }

is_ready() {
  k wait --for=condition=Ready --timeout=1s postgrescluster/shop &&
    [[ $(read_status attention) != *RelayNotReady* ]] &&
    [ "$(read_status readyInstances)" = 3/3 ] &&
    [ "$(k get deployment shop-pooler -o 'jsonpath={.status.readyReplicas}')" = 2 ]
}

# fetch_keys ROLE SECRET SERVICE : writes the role's Secret into $FOLDER/ROLE, and fails unless it leads to the primary through that Service.
# The nodes learn a moment later than the status where a Service leads.
fetch_keys() {
  write_keys "$2" "$FOLDER/$1" &&
    [[ $(<"$FOLDER/$1/host") == "$3".* ]] &&
    [ "$(sql "$1" uri 'select pg_is_in_recovery()')" = f ] &&
    [ "$(sql "$1" direct-uri 'select pg_is_in_recovery()')" = f ]
}

create_cluster() {
  [ "$(engine)" = embedded ] || skip "the clients run in the network of the embedded Kubernetes (e2e/cluster/README.md)"
  need_root
  install_pgherd
  # What an earlier run left behind goes first.
  kubectl delete namespace "$NAMESPACE" --ignore-not-found >/dev/null
  kubectl create namespace "$NAMESPACE" >/dev/null
  k apply -f "$CLIENTS/relay.yaml"
  until_ok 400 "three instances, two poolers and the relay" is_ready
}

delete_cluster() {
  rm -rf "$FOLDER"
  kubectl delete namespace "$NAMESPACE" --ignore-not-found --wait=false >/dev/null
}

# choose_client_node AVOIDED... : sets CLIENT_NODE to the first other node.
choose_client_node() {
  for CLIENT_NODE in "${NODES[@]}"; do
    [[ " $* " == *" $CLIENT_NODE "* ]] || return 0
  done
  die "no node is left for the clients, because they must avoid: $*"
}
