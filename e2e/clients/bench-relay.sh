#!/usr/bin/env bash
# bench-relay.sh : compares the rate of short reads (pgbench -S) directly, through the relay, and through a pooler in mode Session,
# and prints the relay's memory. ROUNDS=n (5) of DURATION=n (10) seconds each, with CONNECTIONS=n (8). Call it by e2e/with/cluster.sh.
# It fails unless the relay is faster than the pooler, and needs less than 10 MiB. Only a release build can reach that.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/relay-lib.sh"

NAMESPACE=bench-relay
ROUNDS=${ROUNDS:-5} DURATION=${DURATION:-10} CONNECTIONS=${CONNECTIONS:-8}
GOAL_KIB=$((10 * 1024))
ROUTES=(direct relay pooler)
declare -A URIS MEDIANS

measure_rate() { # ROUTE
  as_role app pgbench --no-vacuum --select-only --client "$CONNECTIONS" --time "$DURATION" "${URIS[$1]}" | awk '$1 == "tps" {printf "%d\n", $3}'
}

median() { sort -n "$1" | awk '{rates[NR] = $1} END {printf "%d", (rates[int((NR + 1) / 2)] + rates[int(NR / 2) + 1]) / 2}'; }

# read_memory FIELD : prints that field of /proc/PID/status in KiB, for the relay on CLIENT_NODE, which is process 1 of its container.
read_memory() {
  local container groups status
  container=$(k get pods --selector $RELAYS --field-selector "spec.nodeName=$CLIENT_NODE" -o 'jsonpath={.items[0].status.containerStatuses[0].containerID}')
  # Other processes end while this reads.
  mapfile -t groups < <(grep -lsF "${container#*://}" /proc/[0-9]*/cgroup)
  [[ -n $container && ${#groups[@]} -gt 0 ]] || die "the relay on $CLIENT_NODE has no process"
  status=$(grep -lsP '^NSpid:.*\s1$' "${groups[@]/%cgroup/status}" | sed -n 1p) || [ -n "$status" ] || die "the relay on $CLIENT_NODE has ended"
  awk -v field="$1:" '$1 == field {print $2}' "$status"
}

main() {
  local round route rate peak private
  FOLDER=$(mktemp -d)
  trap delete_cluster EXIT
  create_cluster
  choose_client_node "$(node_of "$(read_status primary)")"
  until_ok 120 "the Secret shop-app to lead through the relay" fetch_keys app shop-app shop-relay
  URIS=([direct]=$(read_uri app/direct-uri) [relay]=$(read_uri app/uri))
  URIS[pooler]=${URIS[direct]/@shop-rw./@shop-pooler.}
  [ "${URIS[pooler]}" != "${URIS[direct]}" ] || die "the key direct-uri does not lead to shop-rw"
  as_role app pgbench --initialize --quiet --scale 2 "${URIS[direct]}"
  # The routes take turns, so that a change of the machine's load meets all of them.
  for ((round = 1; round <= ROUNDS; round++)); do
    for route in "${ROUTES[@]}"; do
      rate=$(measure_rate "$route")
      echo "$rate" >>"$FOLDER/rates-$route"
      log "round $round, $route: $rate reads a second, at a load of $(cut -d' ' -f1 /proc/loadavg)"
    done
  done
  for route in "${ROUTES[@]}"; do
    MEDIANS[$route]=$(median "$FOLDER/rates-$route")
    printf '%-7s a median of %6d reads a second, %3d %% of the direct rate\n' "$route" "${MEDIANS[$route]}" $((100 * MEDIANS[$route] / MEDIANS[direct]))
  done
  peak=$(read_memory VmHWM)
  private=$(read_memory RssAnon)
  echo "The relay's resident memory was at most $peak KiB. It now has $private KiB besides the pages of its program's file."
  [ "${MEDIANS[relay]}" -gt "${MEDIANS[pooler]}" ] || die "the relay is not faster than the pooler"
  [ "$peak" -lt $GOAL_KIB ] || die "the relay needs more than $GOAL_KIB KiB"
}

main
