#!/usr/bin/env bash
# version.sh MAJOR COMMAND... : runs the tests of backups with that version of PostgreSQL, and names its C headers in PGHERD_PG_HEADERS.
set -euo pipefail
WITH=$(dirname "${BASH_SOURCE[0]}")
. "$WITH/../cluster/conda-lib.sh"
. "$HERE/image-lib.sh"

MAJOR=$1
FOLDER=$CACHE/postgres-headers-$MAJOR

# apt gets lists of its own, so that the machine's sources stay as they are.
download_headers() {
  local apt=$FOLDER/apt options
  rm -rf "$FOLDER"
  mkdir -p "$apt/lists/partial"
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $MIRROR $SUITE main" >"$apt/sources.list"
  options=(-q -o "Dir::Etc::SourceList=$apt/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$apt/lists"
    -o "Dir::Cache=$apt" -o Dir::State::Status=/dev/null -o Acquire::Check-Valid-Until=false -o Acquire::Languages=none)
  apt-get "${options[@]}" update
  (cd "$apt" && apt-get "${options[@]}" download "postgresql-server-dev-$MAJOR")
  dpkg-deb --extract "$apt"/*.deb "$FOLDER"
  rm -rf "$apt"
}

if [ "$MAJOR" = 16 ]; then
  export PGHERD_PG_HEADERS=$SERVERS/postgresql-16/include/server
  exec "$WITH/conda-postgres.sh" "$@"
fi

. "$CHECKOUT/e2e/images/postgres/debian.sh"
[ -z "$FROM_SUITE" ] || SUITE=${FROM_SUITE#/}
export PGHERD_PG_HEADERS=$FOLDER/usr/include/postgresql/$MAJOR/server
need_packages debian-archive-keyring
mkdir -p "$CACHE/log"
build_once "$PGHERD_PG_HEADERS/postgres.h" "$CHECKOUT/e2e/images/postgres/debian.sh" -- \
  with_heartbeat "the headers of PostgreSQL $MAJOR" "$CACHE/log/postgres-headers-$MAJOR.log" download_headers
exec "$WITH/image-postgres.sh" "$@"
