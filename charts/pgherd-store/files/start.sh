#!/bin/sh
# start.sh FLAG... : starts versitygw with these flags, once each write to its volume reaches the disk before it returns.
# versitygw's own --fsync leaves deletions out, so the kernel has to sync. This script deletes no object, and needs no free space after the first start.
#   VOLUME   where the volume is mounted
#   BUCKET   the bucket, which is created if it is missing
#   SECRETS  a folder with the folders keys and tls
#   CHECKSUM a file that gets the checksum of the Secrets, for the liveness probe
#   ALLOW_UNSYNCED_VOLUME  true or false
set -eu
root=$VOLUME/buckets

die() {
  echo "error: $*" >&2
  exit 1
}

# With the attributes S and D, ext4 writes files and folders synchronously. New files and folders inherit them.
# Old folders lack them if somebody has copied them here. BusyBox's chattr exits with 0 after an error, so lsattr has the last word.
make_ext4_synchronous() {
  find "$root" -type d -exec chattr +S +D {} + || true
  folders=$(find "$root" -type d | wc -l)
  synchronous=$(find "$root" -type d -exec lsattr -d {} + | awk '$1 ~ /S/ && $1 ~ /D/' | wc -l)
  [ "$synchronous" = "$folders" ]
}

refuse_unsynced() {
  [ "$ALLOW_UNSYNCED_VOLUME" = true ] || die "a power cut would destroy acknowledged backups, because $1." \
    "Add sync to spec.mountOptions of the PersistentVolume, and delete this pod." \
    "That has no effect if the volume is a folder of a node: give that folder a file system of its own, and mount it on the node with sync." \
    "To accept the risk instead, set the chart's value allowUnsyncedVolume."
  echo "warning: a power cut can destroy acknowledged backups, because $1." >&2
}

# Other users of the node or of the file server must not read the backups.
umask 007
mkdir -p "$root/$BUCKET" || die "the user $(id -u) can't create $root/$BUCKET. Let that user write to the volume."
mounted=$(awk -v folder="$VOLUME" '$2 == folder {found = $3 "," $4 ","} END {print found}' /proc/self/mounts)
case $mounted in
  *,sync,*) ;;
  ext4,*) make_ext4_synchronous || refuse_unsynced "the user $(id -u) can't set the attributes S and D on every folder in $root" ;;
  *) refuse_unsynced "the volume has the file system ${mounted%%,*} without the mount option sync" ;;
esac

# versitygw tests its file locks with a new file, and does not start if it can't create one. A full store must start, so that retention can free it.
if mkdir -p "$root/.vgwlocks" && probe=$(mktemp "$root/.vgwlocks/probe.XXXXXX"); then
  rm "$probe"
else
  echo "warning: the volume takes no new file, so versitygw keeps its locks in memory until it is restarted." >&2
  export VGW_OBJECT_LOCK_MODE=local
fi

cat "$SECRETS"/*/* | sha256sum >"$CHECKSUM"
ROOT_ACCESS_KEY_ID=$(cat "$SECRETS/keys/accessKeyId")
ROOT_SECRET_ACCESS_KEY=$(cat "$SECRETS/keys/secretAccessKey")
if [ -z "$ROOT_ACCESS_KEY_ID" ] || [ -z "$ROOT_SECRET_ACCESS_KEY" ]; then die "accessKeyId or secretAccessKey is empty in the Secret with the keys."; fi
export ROOT_ACCESS_KEY_ID ROOT_SECRET_ACCESS_KEY
exec versitygw "$@" posix "$root"
