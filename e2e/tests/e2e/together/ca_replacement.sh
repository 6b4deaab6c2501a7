#!/usr/bin/env bash
# Starts clients in the toolbox that verify the server with /work/ca.crt, and a thief who streams WAL with a copied certificate.
# The files in /work say what became of them.
cd /work || exit
PGPASSWORD=$(cat /etc/app/password)
export PGPASSWORD PGUSER=app PGDATABASE=app PGCONNECT_TIMEOUT=20
touch acknowledged failed

write() {
  local number=0
  while [ ! -e stop ]; do
    number=$((number + 1))
    if psql -Xq "host=$1 sslmode=verify-full sslrootcert=ca.crt" -c "INSERT INTO rows VALUES ('$1 $number')" 2>>failed; then
      echo "$1 $number" >>acknowledged
    fi
    sleep 0.2
  done
}

# One connection keeps a transaction open through the pooler nearly all the time.
hold() {
  while [ ! -e stop ]; do
    echo "SELECT pg_sleep(0.9);"
    sleep 1
  done | psql -Xq "host=c-pooler sslmode=verify-full sslrootcert=ca.crt" 2>>failed
}

steal() {
  mkdir -p wal
  pg_receivewal --no-loop -D wal -d "host=c-rw user=pgherd_replication sslcert=replication.crt sslkey=replication.key sslmode=require"
}

case $ROLE in
  clients)
    write c-rw >/dev/null 2>&1 &
    write c-pooler >/dev/null 2>&1 &
    hold >/dev/null 2>&1 &
    ;;
  thief) steal >thief.log 2>&1 & ;;
esac
