# shellcheck shell=bash
# A recovery of pgherd's backup without the agent. PostgreSQL has the same settings as in pgbackrest.sh.
recover() {
  pgherd restore --location keys/pgherd.json --target "$RESTORED" --target-latest
  exec postgres -D "$RESTORED" -p "$PGPORT" -c shared_buffers=512MB -c max_wal_size=1GB -c archive_mode=off
}
opening_words() { echo 'database system is ready to accept connections'; }
