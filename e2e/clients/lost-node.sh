#!/usr/bin/env bash
# lost-node.sh [PATTERN] : cuts off the primary's node, and measures how long after the new primary's first commit each client writes again.
# The clients have only their Secret, which leads through the relay, or through the relay and a pooler. Controls without the relay must hang.
# PATTERN chooses drivers by their names. Call it by e2e/with/cluster.sh. README.md describes the clients and the result.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/relay-lib.sh"
. "$CLIENTS/writers.sh"

PATTERN=${1:-}
NAMESPACE='lost-node'
LOGS=$TARGET/e2e-logs/lost-node
# The controls are watched for at least so many seconds after the first commit.
WATCH_SECONDS=15
CUT=

stop() {
  stop_processes
  if [ -n "$CUT" ]; then
    "$HERE/node.sh" heal "$CUT"
    kubectl wait --for=condition=Ready --timeout=120s "node/$CUT" >/dev/null
  fi
  delete_cluster
}

is_primary() { [ "$(read_status primary)" = "$1" ] && is_ready; }

# Sets LOST_NODE and LOST_POOLER, the address of the pooler on it. The clients get the node without a pooler, so that they use both.
arrange_nodes() {
  local nodes wanted
  mapfile -t nodes < <(list_pods $POOLERS | cut -d' ' -f2 | sort -u)
  [ ${#nodes[@]} = 2 ] || die "the two poolers must run on two nodes: $(list_pods $POOLERS)"
  [ "$(list_pods $INSTANCES | cut -d' ' -f2 | sort -u | wc -l)" = 3 ] || die "the instances must run on three nodes: $(list_pods $INSTANCES)"
  choose_client_node "${nodes[@]}"
  if [ "$(node_of "$(read_status primary)")" = "$CLIENT_NODE" ]; then
    wanted=$(list_pods $INSTANCES | awk -v node="${nodes[0]}" '$2 == node {print $1}')
    until_ok 120 "replicas that commits wait for" has_voters
    k annotate --overwrite postgrescluster shop "pgherd.dev/switchover=$wanted"
    until_ok 180 "a switchover to $wanted, which has a pooler on its node" is_primary "$wanted"
  fi
  LOST_NODE=$(node_of "$(read_status primary)")
  LOST_POOLER=$(list_pods $POOLERS | awk -v node="$LOST_NODE" '$2 == node {print $3}')
}

# A primary that commits alone is not replaced.
has_voters() { [ "$(read_status synchronous.effective)" -ge 1 ]; }

# Sets LEADER and LEADER_NODE. The Lease may still name a pod that is gone.
find_leader() {
  LEADER=$(kubectl --namespace pgherd-system get lease pgherd-operator -o 'jsonpath={.spec.holderIdentity}') || return
  LEADER=${LEADER%%[/_]*}
  [ -n "$LEADER" ] && LEADER_NODE=$(kubectl --namespace pgherd-system get pod "$LEADER" -o 'jsonpath={.spec.nodeName}')
}

move_leader_away() {
  for _ in 1 2 3 4; do
    kubectl --namespace pgherd-system rollout status deployment/pgherd --timeout=180s >/dev/null
    until_ok 120 "an operator that leads" find_leader
    [ "$LEADER_NODE" = "$LOST_NODE" ] || return 0
    kubectl --namespace pgherd-system delete pod "$LEADER"
  done
  die "the operator that leads stays on $LOST_NODE"
}

start_chosen_driver() { if [[ ${1,,} =~ ${PATTERN,,} ]]; then start_driver "$@"; fi; }

start_clients() {
  local address primary python=$INSTALLED/venv/bin/python sources=$INSTALLED/sources/python
  ROUTE=relay KEYS=$FOLDER/app each_driver start_chosen_driver
  ROUTE=pooler KEYS=$FOLDER/pooled each_driver start_chosen_driver
  [ ${#WRITERS[@]} -gt 0 ] || die "no driver has a name like $PATTERN"
  install -D -m 600 "$FOLDER/app/direct-uri" "$FOLDER/control/libpq-uri"
  ROUTE=control KEYS=$FOLDER/control start_driver psycopg direct-uri "idle busy listening" "$python" "$sources/with_psycopg.py"
  primary=$(read_status primary)
  for address in $(list_pods $INSTANCES | awk -v primary="$primary" '$1 != primary {print $3}'); do
    start_process "$LOGS/probe-$address.log" "$python" "$sources/probe.py" "$FOLDER/app" "$address"
    until_ok 60 "the probe of the replica $address" grep -q ' waits' "$LOGS/probe-$address.log"
  done
  until_ok 60 "each busy client to be inside its statement" are_all_busy
}

are_all_busy() {
  local query="select count(*) from pg_stat_activity where wait_event = 'PgSleep'"
  [ "$(k exec "$(read_status primary)" -c postgres -- psql -XAtq app -c "$query")" -ge "$(count_writers '\|busy\|')" ]
}

# The run proves nothing unless the clients take the routes that it names.
check_routes() {
  local writer route driver kind log source poolers lost=0
  poolers=$(list_pods $POOLERS | cut -d' ' -f3)
  for writer in "${WRITERS[@]}"; do
    IFS='|' read -r route driver kind log _ <<<"$writer"
    [ "$route" = pooler ] || continue
    source=$(find_last_source "$kind" "$log")
    grep -qxF "$source" <<<"$poolers" || die "the client \"$kind\" of $driver comes from $source, which is no pooler"
    [ "$source" != "$LOST_POOLER" ] || lost=$((lost + 1))
  done
  [ $lost -gt 0 ] || die "no client uses the pooler on $LOST_NODE: run this again, or with more drivers"
}

has_new_primary() { grep -q ' wrote ' "$LOGS"/probe-*.log; }
are_all_back() { [ "$(count_back)" = "$1" ]; }
has_watched() { [ $SECONDS -ge "$1" ]; }

measure() {
  local cut_at first_commit watch_until notified_at failed=0
  log "cutting off $LOST_NODE under ${#WRITERS[@]} clients on $CLIENT_NODE, at a load of $(cut -d' ' -f1 /proc/loadavg)"
  CUT=$LOST_NODE
  "$HERE/node.sh" cut "$CUT"
  cut_at=$EPOCHREALTIME
  until_ok 120 "the first commit of a new primary (logs in $LOGS)" has_new_primary
  watch_until=$((SECONDS + WATCH_SECONDS))
  # The table shows who is missing, so the run goes on.
  (until_ok 90 "all clients to write again" are_all_back "$(count_writers '^(relay|pooler)\|')") || failed=1
  notified_at=$(date +%s.%3N)
  sql app uri 'notify wake' || failed=1
  (until_ok 30 "all listening clients to get a notification" have_listeners_written_since "$notified_at") || failed=1
  until_ok $((WATCH_SECONDS + 1)) "the end of the run" has_watched $watch_until
  # A client can be quicker than the probes.
  first_commit=$(list_new_writes any "$LOGS"/*.log | sed -n 1p)
  log "the new primary's first commit came $(awk "BEGIN {printf \"%.2f\", $first_commit - $cut_at}") s after the cut"
  report_writers "$first_commit" "$LOST_POOLER" || failed=1
  [ $failed = 0 ] || die "the goal of $GOAL_SECONDS seconds is missed, or a control does not hang; the clients' logs are in $LOGS"
}

main() {
  "$CLIENTS/install.sh"
  rm -rf "$LOGS"
  mkdir -p "$LOGS"
  FOLDER=$(mktemp -d)
  trap stop EXIT
  trap 'exit 130' INT TERM
  create_cluster
  arrange_nodes
  move_leader_away
  until_ok 120 "the Secret shop-app to lead through the relay" fetch_keys app shop-app shop-relay
  until_ok 120 "the Secret shop-pooled-app to lead through the relay" fetch_keys pooled shop-pooled-app shop-pooler-relay
  sql app direct-uri "$SCHEMA"
  FORMER=$(sql app direct-uri 'select write()' | cut -d' ' -f1)
  log "starting the clients on $CLIENT_NODE"
  start_clients
  check_routes
  until_ok 120 "the cluster to be ready" is_ready
  until_ok 120 "replicas that commits wait for" has_voters
  [ "$(sql app direct-uri 'select write()' | cut -d' ' -f1)" = "$FORMER" ] || die "the primary has changed before the cut"
  measure
}

main
