#!/usr/bin/env bash
# image-postgres.sh MAJOR COMMAND... : runs tests outside Kubernetes with the PostgreSQL of the tests' image for that version.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/conda-lib.sh"
. "$HERE/image-lib.sh"

MAJOR=$1
ARCHIVE=$IMAGES/postgres-$MAJOR.tar
FOLDER=$SERVERS/postgres-$MAJOR
export PGHERD_PG_BIN=$FOLDER/usr/lib/postgresql/$MAJOR/bin

# The programs are pointed at the image's loader and libraries, which are newer than this machine's.
unpack() {
  local libraries program
  libraries=$FOLDER/usr/lib/$(uname -m)-linux-gnu
  need_packages patchelf
  rm -rf "$FOLDER"
  mkdir -p "$FOLDER"
  tar -xOf "$ARCHIVE" --wildcards '*/layer.tar' | tar -x --ignore-zeros --no-same-owner --no-same-permissions -C "$FOLDER" ./usr/lib ./usr/share/postgresql
  # With the image's own sample, every server would listen on all addresses of this machine.
  mv "$FOLDER/usr/share/postgresql/$MAJOR"/postgresql.conf.sample{.dpkg,}
  for program in "$PGHERD_PG_BIN"/*; do
    patchelf --set-interpreter "$libraries"/ld-linux* "$program"
    patchelf --force-rpath --set-rpath "$libraries" "$program"
  done
  "$PGHERD_PG_BIN/postgres" --version >"$FOLDER/version"
}

"$CHECKOUT/e2e/images/postgres/build.sh" "$MAJOR"
build_once "$FOLDER/version" "$ARCHIVE.inputs" -- unpack
exec "${@:2}"
