#!/usr/bin/env bash
# local.sh : connects each client with a PostgreSQL of this machine instead of a cluster's, with the keys that the operator would write for
# it: an ordinary password, an odd one, and names that no URI holds as they are.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

PORT=${PGHERD_CLIENTS_PORT:-54329}
PROGRAMS=$(find /usr/lib/postgresql -path '*/bin/initdb' 2>/dev/null | sort -V | tail -n 1)
[ -n "$PROGRAMS" ] || die "there is no PostgreSQL in /usr/lib/postgresql"
PROGRAMS=$(dirname "$PROGRAMS")
FOLDER=$(mktemp -d /tmp/pgherd-clients.XXXXXX)

# PostgreSQL does not run as root.
as_postgres() { if [ "$(id -u)" = 0 ]; then (cd / && runuser -u postgres -- "$@"); else "$@"; fi; }

stop() {
  as_postgres "$PROGRAMS/pg_ctl" --pgdata="$FOLDER/data" --mode=immediate stop >/dev/null 2>&1 || true
  rm -rf "$FOLDER"
}

make_certificates() {
  local key=(-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes)
  openssl req -x509 "${key[@]}" -keyout "$FOLDER/ca.key" -out "$FOLDER/ca.crt" -subj "/CN=shop CA" -days 2
  openssl req -x509 "${key[@]}" -keyout "$FOLDER/data/server.key" -out "$FOLDER/data/server.crt" -subj "/CN=localhost" -days 2 \
    -CA "$FOLDER/ca.crt" -CAkey "$FOLDER/ca.key" -addext "subjectAltName=DNS:localhost" -addext "basicConstraints=critical,CA:FALSE"
  chmod 600 "$FOLDER/data/server.key"
  if [ "$(id -u)" = 0 ]; then chown postgres "$FOLDER"/data/server.*; fi
}

start() {
  if [ "$(id -u)" = 0 ]; then chown postgres "$FOLDER"; fi
  as_postgres "$PROGRAMS/initdb" --pgdata="$FOLDER/data" --username=postgres --encoding=UTF8 --locale=C.UTF-8 --auth=trust --no-sync >/dev/null
  make_certificates 2>/dev/null
  printf '%s\n' 'local all all trust' 'hostssl all all all scram-sha-256' >"$FOLDER/data/pg_hba.conf"
  as_postgres "$PROGRAMS/pg_ctl" --pgdata="$FOLDER/data" --log="$FOLDER/log" --wait \
    --options="-c ssl=on -c fsync=off -c listen_addresses=localhost -c port=$PORT -c unix_socket_directories=$FOLDER" start >/dev/null ||
    die "PostgreSQL did not start: $(tail -n 3 "$FOLDER/log")"
}

# try_with ROLE PASSWORD DATABASE
try_with() {
  printf '\nrole %s, password %s, database %s\n' "$1" "$2" "$3"
  as_postgres psql -Xq -v ON_ERROR_STOP=1 -h "$FOLDER" -p "$PORT" -U postgres -v "role=$1" -v "password=$2" -v "database=$3" <<'SQL'
SET client_min_messages = warning;
DROP DATABASE IF EXISTS :"database";
DROP ROLE IF EXISTS :"role";
CREATE ROLE :"role" LOGIN PASSWORD :'password';
CREATE DATABASE :"database" OWNER :"role";
SQL
  rm -rf "$FOLDER/keys"
  mkdir "$FOLDER/keys"
  (umask 077 && "$INSTALLED/target/debug/render_keys" "$FOLDER/keys" "$1" "$2" "$3" localhost "$PORT" "$FOLDER/ca.crt")
  "$CLIENTS/all.sh" "$FOLDER/keys" || failed=1
}

"$CLIENTS/install.sh"
trap stop EXIT
start
failed=0
try_with app abc123 app
try_with app 'p@ss/w#rd,=:%' app
try_with 'Jörg Groß' "it's +\"a\\b\" & ?;{}[]\$ü" 'Größe "x" 100%'
try_with 'a/b:c@d?e#f+g%h&i' 'x y' 'a/b:c@d+e%f&g=h,i'
exit $failed
