#!/usr/bin/env bash
# postgres-17.sh COMMAND... : runs tests outside Kubernetes with the PostgreSQL of the tests' image, unless PGHERD_PG_BIN names
# one. The distribution's may be too old for incremental backups.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"
. "$HERE/image-lib.sh"

IMAGE=$IMAGES/postgres-17.tar
# Root runs servers as the user postgres, which can't enter root's home.
if [ "$EUID" = 0 ]; then FOLDER=/var/cache/pgherd/postgres-17; else FOLDER=$CACHE/postgres-17; fi

# The programs are pointed at the image's loader and libraries, which are newer than this machine's.
unpack() {
  local libraries program
  libraries=$FOLDER/usr/lib/$(uname -m)-linux-gnu
  need_packages patchelf
  rm -rf "$FOLDER"
  mkdir -p "$FOLDER"
  tar -xOf "$IMAGE" --wildcards '*/layer.tar' | tar -x --ignore-zeros --no-same-owner --no-same-permissions -C "$FOLDER" ./usr/lib ./usr/share/postgresql
  # With the image's own sample, every server would listen on all addresses of this machine.
  mv "$FOLDER"/usr/share/postgresql/17/postgresql.conf.sample{.dpkg,}
  for program in "$PGHERD_PG_BIN"/*; do
    patchelf --set-interpreter "$libraries"/ld-linux* "$program"
    patchelf --force-rpath --set-rpath "$libraries" "$program"
  done
  "$PGHERD_PG_BIN/postgres" --version >"$FOLDER/version"
}

if [ -z "${PGHERD_PG_BIN:-}" ]; then
  export PGHERD_PG_BIN=$FOLDER/usr/lib/postgresql/17/bin
  "$CHECKOUT/e2e/images/postgres/build.sh" 17
  build_once "$FOLDER/version" "$IMAGE.inputs" -- unpack
fi
exec "$@"
