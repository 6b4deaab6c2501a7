#!/usr/bin/env bash
# store-full.sh [PGHERD] : retention frees a store of the chart pgherd-store whose volume is full, however few blocks are left.
# versitygw's answer to a small object depends on the number of those blocks. The volume is a loop device with ext4.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"
. "$CHECKOUT/e2e/checks/store-servers.sh"

PGHERD=${1:-$TARGET/$(uname -m)-unknown-linux-gnu/debug/pgherd}
LEFT_BLOCKS=(0 1 2 3)

pgherd() { "$PGHERD" "$@" --endpoint "http://127.0.0.1:$PORT" --bucket backups --prefix default --cluster shop --credentials-dir "$WORK/secrets/keys"; }
postgres() { (cd / && setpriv --reuid postgres --regid postgres --clear-groups "$PG_BIN/$1" "${@:2}"); }
count_backups() { pgherd list-backups | wc -l; }

stop() {
  if [ -e "$WORK/database/data/postmaster.pid" ]; then postgres pg_ctl stop --silent --pgdata "$WORK/database/data" --mode immediate; fi
  if [ -n "${SERVER_PID:-}" ]; then kill "$SERVER_PID" && wait "$SERVER_PID" || true; fi
  umount "$DISK" || true
  rm -rf "$WORK"
}

start_database() {
  install -d -o postgres "$WORK/database"
  postgres initdb --no-sync --auth trust --pgdata "$WORK/database/data" >/dev/null
  postgres pg_ctl start --silent --pgdata "$WORK/database/data" --log "$WORK/database/log" --options "-c fsync=off -k $WORK/database"
}

# fill_volume BLOCKS : leaves exactly so many blocks free.
fill_volume() {
  local free
  rm -f "$DISK"/filler-*
  touch "$DISK"/filler-{large,small}
  sync --file-system "$DISK"
  fallocate --length $((($(stat --file-system --format %a "$DISK") - 100) * 4096)) "$DISK/filler-large"
  while free=$(stat --file-system --format %a "$DISK") && [ "$free" -gt "$1" ]; do
    dd if=/dev/zero of="$DISK/filler-small" bs=4096 count=1 oflag=append conv=notrunc,fsync status=none
  done
  [ "$free" = "$1" ] || die "the volume has $free free blocks instead of $1"
}

[ "$EUID" = 0 ] || skip "only root can mount a loop device"
if [ -z "${PGHERD_OWN_NETWORK:-}" ]; then
  need_packages e2fsprogs curl iproute2
  install_store
  PGHERD_OWN_NETWORK=1 exec unshare --net --mount "$0" "$@"
fi
ip link set lo up
PG_BIN=${PGHERD_PG_BIN:-$(printf '%s\n' /usr/lib/postgresql/*/bin | tail -n 1)}
WORK=$(mktemp -d)
DISK=$WORK/disk
chmod a+x "$WORK"
mkdir "$DISK"
trap stop EXIT
truncate --size 128M "$WORK/image"
mkfs.ext4 -q -b 4096 -m 0 "$WORK/image"
mount -o loop "$WORK/image" "$DISK"
serve_store >"$WORK/server.log" 2>&1 &
SERVER_PID=$!
start_database
until_ok 60 "the store" curl --noproxy '*' "http://127.0.0.1:$PORT"
for _ in first "${LEFT_BLOCKS[@]}"; do pgherd backup --host "$WORK/database" --user postgres >/dev/null; done

for blocks in "${LEFT_BLOCKS[@]}"; do
  kept=$(($(count_backups) - 1))
  fill_volume "$blocks"
  pgherd prune --keep-last $kept --apply >/dev/null || die "retention failed with $blocks free blocks"
  [ "$(count_backups)" = $kept ] || die "with $blocks free blocks, retention kept $(count_backups) backups instead of $kept"
  log "retention has deleted a backup with $blocks free blocks"
done
pgherd verify >/dev/null
