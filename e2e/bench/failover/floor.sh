# shellcheck shell=bash
# Stops a plain primary under load, promotes a replica, lets the other replica follow, and commits a row that waits for it. Prints the
# milliseconds from the request to stop until that commit. pg_ctl is not used for these steps, because it looks only ten times a second.
cd "$(mktemp -d /work/floor.XXXXXX)" || exit
exec 3>&1 >log
export PGHOST=127.0.0.1 PGUSER=postgres PGDATABASE=postgres
sql() { psql -XAtq -v ON_ERROR_STOP=1 -p "$@"; }
start() {
  postgres -D "$1" -p "$1" -k /tmp >>log 2>&1 &
  timeout 60 sh -c "until pg_isready -p $1; do sleep 0.1; done"
}

initdb --username postgres --auth trust --data-checksums 6000
printf '%s\n' "synchronous_standby_names = 'ANY 1 (*)'" 'wal_retrieve_retry_interval = 5ms' 'wal_keep_size = 64MB' >>6000/postgresql.conf
start 6000
primary=$!
for port in 6001 6002; do
  pg_basebackup -p 6000 -D $port --write-recovery-conf --checkpoint fast
  start $port
done
pgbench -p 6000 --initialize --quiet 2>&1
pgbench -p 6000 --client 5 --rate 300 --time 2 2>&1
sql 6000 -c CHECKPOINT

began=${EPOCHREALTIME/./}
kill -INT $primary
wait $primary
sql 6001 -c 'SELECT pg_promote(false)' -c 'DO $$BEGIN WHILE pg_is_in_recovery() LOOP PERFORM pg_sleep(0.001); END LOOP; END$$'
sql 6002 -c "ALTER SYSTEM SET primary_conninfo = 'host=127.0.0.1 port=6001 user=postgres'" -c 'SELECT pg_reload_conf()' &
sql 6001 -c 'INSERT INTO pgbench_history (tid) VALUES (1)'
echo $(((${EPOCHREALTIME/./} - began) / 1000)) >&3

for port in 6002 6001; do pg_ctl stop -D $port --mode immediate; done
rm -r "$PWD"
