# shellcheck shell=bash
# Where the clients are, shared by the scripts of this folder. Sourced.
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"
CLIENTS=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
INSTALLED=$CACHE/clients
PGJDBC_VERSION=42.7.15

# each_driver FUNCTION : calls FUNCTION NAME KEY KINDS COMMAND... for each driver. README.md describes the kinds and the commands.
each_driver() {
  local sources=$INSTALLED/sources python=$INSTALLED/venv/bin/python all="idle busy listening"
  "$1" psql libpq-uri "idle busy" "$sources/psql/with_psql.sh"
  "$1" psycopg libpq-uri "$all" "$python" "$sources/python/with_psycopg.py"
  "$1" "Django, dj-database-url" libpq-uri "idle busy" "$python" "$sources/python/with_django.py"
  "$1" asyncpg uri "$all" "$python" "$sources/python/with_asyncpg.py"
  "$1" "SQLAlchemy with asyncpg" asyncpg-uri "idle busy" "$python" "$sources/python/with_sqlalchemy.py"
  "$1" "Rails (Active Record)" libpq-uri "$all" ruby "$sources/ruby/with_rails.rb"
  "$1" node-postgres node-uri "$all" node "$sources/node/with_pg.js"
  "$1" "Prisma's adapter-pg" node-uri "idle busy" node "$sources/node/with_prisma.js"
  "$1" pgjdbc jdbc-uri "$all" java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \
    -cp "$INSTALLED/java/postgresql-$PGJDBC_VERSION.jar" "$sources/java/WithJdbc.java"
  "$1" "Go pgx" uri "$all" "$INSTALLED/bin/pgx"
  "$1" "Go lib/pq" uri "$all" "$INSTALLED/bin/pq"
  "$1" "Rust sqlx" uri "$all" "$INSTALLED/target/debug/with_sqlx"
}

k() { kubectl --namespace "$NAMESPACE" "$@"; }

# write_keys SECRET FOLDER : writes each key of the Secret into a file, as a pod would see it. libpq ignores a pgpass that others can read.
write_keys() {
  local keys key value
  keys=$(k get secret "$1" -o 'go-template={{range $key, $value := .data}}{{$key}} {{$value}}{{"\n"}}{{end}}') || return
  rm -rf "$2"
  mkdir "$2"
  while read -r key value; do (umask 077 && base64 --decode <<<"$value" >"$2/$key"); done <<<"$keys"
}

# on_node COMMAND... : runs it in the network of the caller's CLIENT_NODE or else the first one, for its NAMESPACE and with a file in its FOLDER.
# Names of Services are known there alone. The file is seen by the clients only: this machine's stays as it is.
on_node() {
  # Clients that are running already must not see the file empty.
  [ -e "$FOLDER/resolv.conf" ] || printf 'nameserver 172.30.0.1\nsearch %s.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n' \
    "$NAMESPACE" >"$FOLDER/resolv.conf"
  # shellcheck disable=SC2016
  unshare --mount sh -euc 'mount --bind "$0" /etc/resolv.conf; net=$1; shift; exec nsenter --net="$net" "$@"' \
    "$FOLDER/resolv.conf" "/run/netns/${CLIENT_NODE:-${NODES[0]}}" "$@"
}
