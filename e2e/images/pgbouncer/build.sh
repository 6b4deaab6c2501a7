#!/usr/bin/env bash
# Writes $PGHERD_CACHE/images/pgbouncer.tar, localhost/pgherd-pgbouncer:1. Like the chart's default image, it has PgBouncer 1.26 and a user
# of its own, but no PostgreSQL server. Only Debian sid has that version.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../cluster/lib.sh"
. "$HERE/image-lib.sh"

OUT=$IMAGES/pgbouncer.tar

pgbouncer_image() {
  need_bootstrap
  with_heartbeat "PgBouncer image: root file system from Debian sid" "$CACHE/log/pgbouncer.log" \
    bootstrap_debian --include=pgbouncer,ca-certificates sid "$TMP/root.tar" "$MIRROR"
  docker_archive "$OUT" localhost/pgherd-pgbouncer:1 '{"User": "998:996", "Cmd": ["pgbouncer"], "Env": ["PATH=/usr/sbin:/usr/bin"]}' "$TMP/root.tar"
  log "wrote $OUT ($(du -h "$OUT" | cut -f1))"
}

mkdir -p "$IMAGES" "$CACHE/log"
TMP=$(mktemp -d "$IMAGES/.tmp.XXXXXX")
trap 'rm -rf "$TMP"' EXIT
build_once "$OUT" "${BASH_SOURCE[0]}" "$HERE/image-lib.sh" -- pgbouncer_image
