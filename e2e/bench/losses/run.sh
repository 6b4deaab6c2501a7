#!/usr/bin/env bash
# run.sh PGHERD : how long `pgherd list-losses` takes for dense WAL in MinIO, and how much memory it needs. Beside it, zstd unpacks the same
# segments from local files, and pg_waldump reads them without printing. Prints each round and the median ratio of the two times.
# Needs root, a PostgreSQL (PGHERD_PG_BIN), GNU time and three times the WAL's size on disk; leaves nothing.
# MIB=1024 ROUNDS=3 PORT=17957
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../cluster/lib.sh"
PGHERD=$(realpath "${1:?name the program pgherd}")
POSTGRES_BIN=${PGHERD_PG_BIN:-$(find /usr/lib/postgresql -maxdepth 2 -name bin | sort -V | tail -1)}
MIB=${MIB:-1024} ROUNDS=${ROUNDS:-3} ADDRESS=127.0.0.1:${PORT:-17957}
WORK=$(mktemp -d)
STORE=(--endpoint "http://$ADDRESS" --bucket backups --prefix bench --cluster shop --credentials-dir "$WORK/keys")

pg() { runuser -u postgres -- env PGHOST="$WORK" PGDATABASE=postgres "$POSTGRES_BIN/$1" "${@:2}"; }
sql() { pg psql -qAtX -v ON_ERROR_STOP=1 -c "$1"; }
store() { MC_HOST_store="http://bench:bench-secret@$ADDRESS" "$BIN/mc" --config-dir "$WORK/mc" --quiet "$@" >/dev/null; }

finish() {
  [ ! -f "$WORK/data/postmaster.pid" ] || pg pg_ctl -D "$WORK/data" -s -m immediate stop
  [ -z "${MINIO:-}" ] || { kill "$MINIO" && wait "$MINIO"; } || true
  rm -rf "$WORK"
}
trap finish EXIT

start_servers() {
  mkdir -p "$WORK"/{keys,packed,store/backups,unpacked}
  printf bench >"$WORK/keys/accessKeyId"
  printf bench-secret >"$WORK/keys/secretAccessKey"
  MINIO_ROOT_USER=bench MINIO_ROOT_PASSWORD=bench-secret MINIO_UPDATE=off MINIO_BROWSER=off \
    "$BIN/minio" server --quiet --address "$ADDRESS" "$WORK/store" >"$WORK/minio.log" 2>&1 &
  MINIO=$!
  chown postgres "$WORK"
  pg initdb -N -A trust -D "$WORK/data" >/dev/null
  printf '%s\n' "listen_addresses = ''" "unix_socket_directories = '$WORK'" "fsync = off" "autovacuum = off" \
    "wal_keep_size = ${MIB}0MB" "max_wal_size = ${MIB}0MB" >>"$WORK/data/postgresql.conf"
  pg pg_ctl -D "$WORK/data" -l "$WORK/log" -s -w start
  store ready store
}

# Rows of one number give the smallest records, and so the most of them.
write_wal() {
  local start
  sql "CREATE TABLE items (id int)"
  SYSTEM=$("$PGHERD" backup "${STORE[@]}" --host "$WORK" --user postgres 2>"$WORK/backup.log" | sed 's/.*"systemId":"\([0-9]*\)".*/\1/') ||
    die "the backup failed: $(cat "$WORK/backup.log")"
  start=$(sql "SELECT redo_lsn FROM pg_control_checkpoint()")
  FIRST=$(sql "SELECT pg_walfile_name('$start')") TRANSACTIONS=0
  while [ "$(sql "SELECT pg_current_wal_lsn() - '$start' < $((MIB << 20))")" = t ]; do
    sql "INSERT INTO items SELECT generate_series(1, 250000)"
    sql "DELETE FROM items"
    sql "VACUUM items"
    TRANSACTIONS=$((TRANSACTIONS + 1))
  done
  LAST=$(sql "SELECT pg_walfile_name(pg_switch_wal() - 1)")
}

archive_wal() {
  local path name
  for path in "$WORK"/data/pg_wal/0*; do
    name=${path##*/}
    [[ ${#name} != 24 || $name < $FIRST || $name > $LAST ]] || {
      mkdir -p "$WORK/packed/${name:0:8}/${name:8:8}"
      zstd -q -1 "$path" -o "$WORK/packed/${name:0:8}/${name:8:8}/$name.zst"
    }
  done
  pg pg_ctl -D "$WORK/data" -s -m immediate stop
  rm -rf "$WORK/data"
  store mirror "$WORK/packed" "store/backups/bench/shop/$SYSTEM/wal"
}

# measure NAME COMMAND... : prints the seconds, the processor seconds in user and system mode, and the peak memory in KiB.
measure() {
  /usr/bin/time -o "$WORK/$1.time" -f '%e %U %S %M' "${@:2}" >"$WORK/$1.out"
  cat "$WORK/$1.time"
}

cd "$WORK"
start_servers
write_wal
archive_wal
echo "$("$PGHERD" --version), $(pg postgres --version), $(find packed -type f | wc -l) segments of 16 MiB"
for round in $(seq "$ROUNDS"); do
  rm -f unpacked/*
  # shellcheck disable=SC2016 # The inner shell expands its arguments.
  theirs=$(measure waldump bash -c 'zstd -qd packed/*/*/*.zst --output-dir-flat unpacked && "$0" -q -p unpacked "$1" "$2"' \
    "$POSTGRES_BIN/pg_waldump" "$FIRST" "$LAST")
  ours=$(measure list "$PGHERD" list-losses "${STORE[@]}")
  [ "$(grep -c '"rows":250000' list.out)" = "$TRANSACTIONS" ] || die "the list lacks some of the $TRANSACTIONS deletions"
  echo "$round $theirs $ours"
done | awk '{
  printf "round %d: zstd and pg_waldump %.1f s (processor %.1f s), list-losses %.1f s (processor %.1f s) and %d MiB\n", $1, $2, $3 + $4, $6, $7 + $8, $9 / 1024
  print $6 / $2 >"ratios"
}'
sort -g ratios | awk '{ ratios[NR] = $1 } END { printf "median ratio of the times: %.2f\n", ratios[int((NR + 1) / 2)] }'
