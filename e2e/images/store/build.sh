#!/usr/bin/env bash
# Writes $PGHERD_CACHE/images/store.tar, localhost/pgherd-store:1, which stands in for both images of the chart pgherd-store.
# Like the image of versitygw's makers, it has that program in /usr/local/bin, BusyBox's shell, and root as its user.
# Debian's BusyBox lacks chattr and lsattr, so those come from e2fsprogs. The chart's Job needs curl and openssl.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../cluster/lib.sh"
. "$HERE/image-lib.sh"

OUT=$IMAGES/store.tar

store_image() {
  local root=$TMP/root file
  add_basics "$root"
  add_busybox "$root"
  install -D "$BIN/versitygw" "$root/usr/local/bin/versitygw"
  for file in /usr/bin/{chattr,lsattr,curl,openssl}; do
    { echo "$file" && ldd "$file" | grep -oE '/[^ ]+'; } | xargs cp --dereference --parents --target-directory "$root"
  done
  layer_of "$root" "$TMP/root.tar"
  docker_archive "$OUT" localhost/pgherd-store:1 '{"Entrypoint": ["versitygw"], "Env": ["PATH=/usr/local/bin:/usr/bin:/bin"]}' "$TMP/root.tar"
  log "wrote $OUT ($(du -h "$OUT" | cut -f1))"
}

need_packages busybox e2fsprogs curl openssl
"$HERE/build.sh" versitygw
mkdir -p "$IMAGES"
TMP=$(mktemp -d "$IMAGES/.tmp.XXXXXX")
trap 'rm -rf "$TMP"' EXIT
build_once "$OUT" "${BASH_SOURCE[0]}" "$HERE/image-lib.sh" "$BIN/versitygw" -- store_image
