# shellcheck shell=bash
# pgBackRest: reads the data directory with two processes, or 16 on the hosted store; zstd 1, small files in bundles. It cannot be held to a rate.
pgbackrest() { command pgbackrest --config=/work/keys/pgbackrest.conf --stanza=bench "$@"; }
version() { command pgbackrest version; }
prepare() {
  # It would take its notes of an earlier turn for finished work.
  rm -rf /work/spool/archive
  pgbackrest stanza-create
}
backup() { pgbackrest --type=full backup; }
first_backup() { pgbackrest --repo1-block --type=full backup; }
next_backup() { pgbackrest --repo1-block --type=incr backup; }
restore() {
  mkdir -m 0700 "$RESTORED"
  pgbackrest --pg1-path="$RESTORED" restore
}
archive_command() { echo 'pgbackrest --config=/work/keys/pgbackrest.conf --stanza=bench archive-push %p'; }
archive_command_ahead() { echo 'pgbackrest --config=/work/keys/pgbackrest.conf --stanza=bench --archive-async archive-push %p'; }
# Its default queue holds only eight segments, which would leave half of its processes idle.
restore_wal() { pgbackrest --archive-async --archive-get-queue-max=1GiB archive-get "$1" "$2"; }
recover() {
  local fetch="pgbackrest --config=/work/keys/pgbackrest.conf --stanza=bench --pg1-path=$RESTORED --spool-path=$RESTORED/spool"
  mkdir -m 0700 "$RESTORED"
  # The spool is on the data's file system, so that a fetched segment is renamed and not copied.
  pgbackrest --pg1-path="$RESTORED" --archive-mode=off \
    --recovery-option="restore_command=$fetch --archive-async --archive-get-queue-max=256MiB archive-get %f %p" restore
  exec postgres -D "$RESTORED" -p "$PGPORT" -c shared_buffers=512MB -c max_wal_size=1GB
}
opening_words() { echo 'database system is ready to accept connections'; }
