#!/usr/bin/env bash
# picture.sh [FILE.gif] : records the demo's failover for the README, by default into docs/failover.gif. It needs the local Kubernetes as
# `make demo` leaves it, and an idle machine. It cuts a node off, and plays back in real time what the plugin and the writer said.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"

OUT=$(realpath -m "${1:-$CHECKOUT/docs/failover.gif}")
NAMESPACE=e2e-picture
FONT=/usr/share/fonts/truetype/dejavu/DejaVuSansMono.ttf
FRAMES=0
NODE=

k() { kubectl --namespace $NAMESPACE "$@"; }
ask_writer() { kubectl get --raw "/api/v1/namespaces/$NAMESPACE/pods/writer:8080/proxy/$1"; }
writer_has() { ask_writer ledger | jq -e "$1" >/dev/null; }
primary() { k get pgc shop -o 'jsonpath={.status.primary}'; }
has_failed_over() { [ "$(primary)" != "$1" ] && writer_has '.sinceLastAckMs < 200'; }
is_ready() { k wait --for=condition=Ready pgc/shop --timeout=0 >/dev/null 2>&1; }

finish() {
  [ -z "$NODE" ] || "$HERE/node.sh" heal "$NODE"
  kubectl delete namespace $NAMESPACE --ignore-not-found --timeout=300s
  rm -rf "$TMP"
}

prepare() {
  own_namespace $NAMESPACE
  "$HERE/store-keys.sh" $NAMESPACE
  # Without requests, each screen would end with a hint about them. Without a new prefix, it would report the last recording's database.
  sed -e '/^  backup:/a\    restoreOnCreate: Never' -e '/resources:/d; /^  instances:/a\  resources: {requests: {cpu: 100m, memory: 256Mi}}' "$CHECKOUT/e2e/demo/quickstart.yaml" |
    sed "/^    objectStore:/a\\      prefix: $NAMESPACE-$EPOCHSECONDS" | k apply -f -
  k wait --for=condition=Ready pgc/shop --timeout=300s
  k wait --for=condition=BackupHealthy pgc/shop --timeout=300s
  NODE=$(k get pod "$(primary)" -o 'jsonpath={.spec.nodeName}')
  sed "s/NAMESPACE/$NAMESPACE/g; s/CLUSTER/shop/g; s/AVOID_NODE/$NODE/" "$CHECKOUT/e2e/demo/writer.yaml" | k apply -f -
  until_ok 120 "the writer's first rows" writer_has '.acknowledged > 100'
}

# capture CAPTION : keeps one screen, and the time at which it was seen.
capture() {
  FRAMES=$((FRAMES + 1))
  echo "${EPOCHREALTIME/./}" >"$TMP/$FRAMES.time"
  {
    printf '# %s\n' "$1"
    ask_writer ledger | jq -r '"client: \(.acknowledged) rows committed, " + if .sinceLastAckMs > 500
      then "waiting for \(.sinceLastAckMs / 100 | round / 10) s" else "writing" end'
    printf '\n$ kubectl pgherd status shop\n'
    # The exit codes 3 and 4 describe the cluster.
    kubectl pgherd status shop --namespace $NAMESPACE || [[ $? = [34] ]]
  } | fold -s -w 86 >"$TMP/$FRAMES.txt"
}

# capture_until CAPTION COMMAND... : takes two or three screens a second, so that recording does not slow the failover down.
capture_until() {
  local deadline=$((SECONDS + 120))
  until "${@:2}"; do
    [ $SECONDS -lt $deadline ] || die "after 120s still waiting for: ${*:2}"
    capture "$1"
    sleep 0.3
  done
}

is_later_than() { [ $SECONDS -gt "$1" ]; }

record() {
  local former result
  former=$(primary)
  capture_until "A client commits a row every 10 ms." is_later_than $((SECONDS + 2))
  kubectl create --raw "/api/v1/namespaces/$NAMESPACE/pods/writer:8080/proxy/reset-gap" -f /dev/null
  "$HERE/node.sh" cut "$NODE"
  capture_until "The primary's node $NODE is cut off from the network." has_failed_over "$former"
  capture_until "A replica has taken over." is_later_than $((SECONDS + 3))
  "$HERE/node.sh" heal "$NODE"
  capture_until "Node $NODE is back, and $former rejoins as a replica." is_ready
  result=$(ask_writer ledger | jq -r '"The client waited \(.longestGapMs / 100 | round / 10) s"')
  capture "$result, and $(ask_writer verify | jq .lost) of its committed rows are lost."
  echo $((${EPOCHREALTIME/./} + 6000000)) >"$TMP/$((FRAMES + 1)).time"
}

# draw N ROWS : turns a screen into a picture.
draw() {
  local line colour row=0 arguments=()
  while IFS= read -r line; do
    case $line in
      '#'*) colour='#e3b341' ;;
      client:*writing) colour='#56d364' ;;
      client:*) colour='#ff7b72' ;;
      *) colour='#e6edf3' ;;
    esac
    row=$((row + 1))
    line=${line//\\/\\\\} && line=${line//\"/\\\"}
    [ -z "$line" ] || arguments+=(-fill "$colour" -draw "text 14,$((row * 20 + 8)) \"${line//%/%%}\"")
  done <"$TMP/$1.txt"
  gm convert -size "800x$(($2 * 20 + 24))" 'xc:#0d1117' -font $FONT -pointsize 15 "${arguments[@]}" +dither -colors 32 "$TMP/$1.gif"
}

render() {
  local frame rows animation=()
  rows=$(awk 'FNR > most {most = FNR} END {print most}' "$TMP"/*.txt)
  for frame in $(seq $FRAMES); do
    draw "$frame" "$rows"
    animation+=(-delay $((($(<"$TMP/$((frame + 1)).time") - $(<"$TMP/$frame.time")) / 10000)) "$TMP/$frame.gif")
  done
  gm convert -loop 0 "${animation[@]}" gif:- | gifsicle -O3 --colors 64 --no-warnings >"$OUT"
  log "wrote $OUT: $FRAMES frames, $(du -h "$OUT" | cut -f1)"
  cat "$TMP/$FRAMES.txt"
}

[ "$(engine)" != external ] || die "this cuts a node off, so it runs only on the local Kubernetes"
need_packages graphicsmagick gifsicle fonts-dejavu-core
use_cluster
TMP=$(mktemp -d)
trap finish EXIT
prepare
record
render
