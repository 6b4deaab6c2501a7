#!/usr/bin/env bash
# debezium.sh : runs the real Debezium with its defaults through a backlog, two switchovers and a rolling restart, and fails if it misses
# a row. Call it by e2e/with/cluster.sh. Debezium runs on a node of the embedded Kubernetes, as a program of that network.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

NAMESPACE=debezium
BACKLOG=40000
LOG=$CACHE/log/debezium.log
FOLDER=$(mktemp -d)
JOBS=()

stop() {
  local job
  for job in "${JOBS[@]}"; do kill -KILL -- "-$job" 2>/dev/null || true; done
  kubectl delete namespace "$NAMESPACE" --ignore-not-found --wait=false >/dev/null
  rm -rf "$FOLDER"
}

# Each job gets a process group of its own, so that `stop` ends all of it.
start_job() {
  set -m
  "$@" &
  JOBS+=("$!")
  disown
  set +m
}

build() {
  command -v mvn >/dev/null && command -v javac >/dev/null || die "Debezium needs Java 17 and Maven: apt-get install default-jdk-headless maven"
  mkdir -p "$CACHE/log"
  with_heartbeat "Debezium from Maven Central" "$CACHE/log/debezium-install.log" \
    mvn -B -f "$CLIENTS/debezium/pom.xml" dependency:copy-dependencies -DoutputDirectory="$FOLDER/lib"
  javac -Xlint:all,-path,-processing -Werror -cp "$FOLDER/lib/*" -d "$FOLDER" "$CLIENTS/debezium/PrintRows.java"
}

read_status() { k get postgrescluster shop -o "jsonpath={.status.$1}"; }
read_secret() { k get secret "$1" -o "go-template={{index .data \"$2\" | base64decode}}"; }
sql() { on_node env PGPASSFILE="$FOLDER/pgpass" PGCONNECT_TIMEOUT=3 psql -wXAtq -v ON_ERROR_STOP=1 -h shop-rw -U app app -c "$1"; }

is_ready() { [ "$(read_status 'conditions[?(@.type=="Ready")].status')" = True ] && [ "$(read_status readyInstances)" = 2/2 ]; }
has_moved() { [ "$(read_status primary)" != "$1" ] && is_ready; }
has_copy() { [ -n "$(read_status 'logicalSlots[0].copiedTo')" ]; }
has_restarted() { [ "$(read_status rollout.phase)" = Completed ] && has_moved "$1"; }
list_missed() { comm -23 <(sort "$FOLDER/acknowledged") <(sort -u "$FOLDER/delivered"); }
has_all_rows() { [ -z "$(list_missed)" ]; }

start_debezium() {
  {
    cat "$CLIENTS/debezium/debezium.properties"
    echo "database.password=$(read_secret shop-capture-app password)"
    echo "offset.storage.file.filename=$FOLDER/offsets"
  } >"$FOLDER/debezium.properties"
  start_job on_node java -cp "$FOLDER:$FOLDER/lib/*" PrintRows "$FOLDER/debezium.properties" >"$FOLDER/delivered" 2>"$LOG"
}

# An insert fails while the primary changes, and its row does not count as acknowledged then.
keep_writing() {
  while [ ! -e "$FOLDER/written" ]; do
    if id=$(sql "INSERT INTO orders DEFAULT VALUES RETURNING id" 2>/dev/null); then echo "$id" >>"$FOLDER/acknowledged"; fi
    sleep 0.3
  done
}

wait_for_all_rows() {
  (until_ok 300 "every acknowledged row" has_all_rows) || die "Debezium has missed $(list_missed | wc -l) rows $1. Its log is $LOG"
}

create_cluster() {
  kubectl delete namespace "$NAMESPACE" --ignore-not-found >/dev/null
  kubectl create namespace "$NAMESPACE" >/dev/null
  k apply -f "$CLIENTS/debezium/cluster.yaml"
  until_ok 300 "the cluster" is_ready
  (umask 077 && echo "*:*:*:app:$(read_secret shop-app password)" >"$FOLDER/pgpass")
  until_ok 120 "the table" sql "CREATE TABLE IF NOT EXISTS orders (id bigserial PRIMARY KEY, note text DEFAULT repeat('x', 200))"
  sql "CREATE PUBLICATION changes FOR TABLE orders"
}

main() {
  local before
  [ "$(engine)" = embedded ] || die "Debezium runs in the network of the embedded Kubernetes; this is another one (e2e/cluster/README.md)"
  need_root
  trap stop EXIT
  build
  install_pgherd
  create_cluster
  # Debezium streams once it has delivered this row from its snapshot.
  sql "INSERT INTO orders DEFAULT VALUES RETURNING id" >"$FOLDER/acknowledged"
  start_debezium
  wait_for_all_rows "of its snapshot"

  log "a backlog of $BACKLOG rows"
  sql "INSERT INTO orders SELECT FROM generate_series(1, $BACKLOG) RETURNING id" >>"$FOLDER/acknowledged"
  wait_for_all_rows "of the backlog"
  [ -z "$(sort "$FOLDER/delivered" | uniq -d)" ] || die "Debezium got rows of the backlog twice, so it was disconnected. Its log is $LOG"

  start_job keep_writing
  for _ in 1 2; do
    until_ok 300 "a usable copy of the slot" has_copy
    before=$(read_status primary)
    log "a switchover from $before"
    k annotate postgrescluster shop pgherd.dev/switchover=any >/dev/null
    until_ok 300 "another primary than $before" has_moved "$before"
  done

  log "a rolling restart"
  before=$(read_status primary)
  k annotate postgrescluster shop pgherd.dev/restart=now >/dev/null
  until_ok 600 "the rolling restart" has_restarted "$before"
  touch "$FOLDER/written"
  until_ok 120 "a write on the last primary" sql "SELECT pg_current_wal_lsn()"
  sql "INSERT INTO orders DEFAULT VALUES RETURNING id" >>"$FOLDER/acknowledged"
  wait_for_all_rows "of the changes of the primary"
  [ -z "$(read_status 'logicalSlots[*].lostAt')" ] || die "the status reports the slot as lost"
  log "Debezium has delivered all $(wc -l <"$FOLDER/acknowledged") acknowledged rows, in $(wc -l <"$FOLDER/delivered") events"
}

main
