# shellcheck shell=bash
# pgherd, with its defaults, or with one LEVEL of compression where that is given. A backup carries its WAL, so none is archived beside
# it; for the archive the benchmark starts a fake agent.
version() { pgherd --version; }
backup() {
  pgherd backup --location keys/pgherd.json --host "$PGHOST" --tls-ca "$PGSSLROOTCERT" ${RATE:+--max-rate "$RATE"} ${LEVEL:+--level "$LEVEL"} "$@"
}
first_backup() { backup; }
next_backup() { backup --incremental-from latest; }
restore() { pgherd restore --location keys/pgherd.json --target "$RESTORED"; }
archive_command_agent() { echo 'pgherd archive-wal %p %f'; }
restore_wal() { pgherd restore-wal "$1" "$2"; }
# The variables are those that the supervisor gives the agent, and the stack of the agent's threads.
recover() {
  mkdir -m 0700 "$RESTORED"
  exec env MALLOC_MMAP_THRESHOLD_=1048576 PGHERD_SETS_MALLOC=1 RUST_MIN_STACK=8388608 \
    bench-backup agent --location keys/pgherd.json --volume "$RESTORED" --port "$PGPORT"
}
opening_words() { echo '"phase":"Primary"'; }
