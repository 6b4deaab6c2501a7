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
restore() {
  mkdir -m 0700 "$RESTORED"
  pgbackrest --pg1-path="$RESTORED" restore
}
archive_command() { echo 'pgbackrest --config=/work/keys/pgbackrest.conf --stanza=bench archive-push %p'; }
archive_command_ahead() { echo 'pgbackrest --config=/work/keys/pgbackrest.conf --stanza=bench --archive-async archive-push %p'; }
# Its default queue holds only eight segments, which would leave half of its processes idle.
restore_wal() { pgbackrest --archive-async --archive-get-queue-max=1GiB archive-get "$1" "$2"; }
