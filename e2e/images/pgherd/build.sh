#!/usr/bin/env bash
# build.sh : the images of what `cargo build` left in the target folder, each one static binary and nothing else:
#   target/images/pgherd.tar      localhost/pgherd:dev       the operator, the agent and the backup Job
#   target/images/pgherd-e2e.tar  localhost/pgherd-e2e:dev   the writer that tests run in the cluster (if it was built)
# PROFILE=release takes the optimised programs, and writes into target/images/release.
# The same binary gives the same bytes, so what the nodes have already isn't loaded again.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../cluster/lib.sh"
. "$HERE/image-lib.sh"

BUILT=$TARGET/$(rustc -vV | sed -n 's/^host: //p')/${PROFILE:-debug}
OUT=$TARGET/images${PROFILE:+/$PROFILE}
CERTIFICATES=/etc/ssl/certs/ca-certificates.crt

static_image() { # BINARY NAME:TAG USER PROGRAM [VARIABLE=VALUE]
  local root=$TMP/$1
  "$CHECKOUT/release/image-root.sh" "$root" "$1" "$4"
  # Without the optimiser, names of functions are much of the program, and every instance copies it.
  [ -n "${PROFILE:-}" ] || strip "$root/usr/bin/$1"
  layer_of "$root" "$TMP/$1.tar"
  docker_archive "$OUT/$1.tar" "$2" "{\"User\": \"$3\", \"Entrypoint\": [\"/usr/bin/$1\"],
    \"Env\": [\"PATH=/usr/bin\", \"SSL_CERT_FILE=$CERTIFICATES\"${5:+, \"$5\"}]}" "$TMP/$1.tar"
  log "wrote ${OUT#"$CHECKOUT/"}/$1.tar, $2 ($(du -h "$OUT/$1.tar" | cut -f1))"
}

image_of() { # BINARY NAME:TAG
  local binary=$BUILT/$1
  [ -x "$binary" ] || die "no $binary: run \`cargo build --workspace --bins\` first"
  build_once "$OUT/$1.tar" "${BASH_SOURCE[0]}" "$HERE/image-lib.sh" "$CHECKOUT/release/image-root.sh" "$CERTIFICATES" "$binary" -- \
    static_image "$1" "$2" 65532:65532 "$binary"
}

main() {
  mkdir -p "$OUT"
  TMP=$(mktemp -d "$OUT/.tmp.XXXXXX")
  trap 'rm -rf "$TMP"' EXIT
  image_of pgherd localhost/pgherd:dev
  if [ -x "$BUILT/pgherd-e2e" ]; then image_of pgherd-e2e localhost/pgherd-e2e:dev; fi
}

# earlier.sh takes only the functions.
if [ "${BASH_SOURCE[0]}" = "$0" ]; then main; fi
