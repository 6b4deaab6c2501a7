#!/usr/bin/env bash
# earlier.sh COMMIT FOLDER : what it takes to install an earlier commit, unless FOLDER has it already:
#   FOLDER/pgherd-earlier.tar  localhost/pgherd:<name of FOLDER>
#   FOLDER/pgherd              its program
#   FOLDER/charts/pgherd       its chart, with its CRDs
#   FOLDER/values.yaml         its values for the local Kubernetes
# It shares compiled dependencies with this checkout. PROFILE=release optimises it, for benchmarks.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/build.sh"

[ $# = 2 ] || die "usage: earlier.sh COMMIT FOLDER"
COMMIT=$(git -C "$CHECKOUT" rev-parse --verify --quiet "$1^{commit}") || die "FROM=$1 is no commit of this repository"
OUT=$2

# Dependencies are shared only under today's profile. Another version and another name of the program keep cargo from
# taking these crates for today's, and from replacing today's program.
adapt_manifests() {
  sed -i -e "s/^version = \"\(.*\)\"/version = \"\1-g$COMMIT\"/" -e '/^\[profile\./,$d' Cargo.toml
  sed '/^\[profile\.dev\]/,$!d' "$CHECKOUT/Cargo.toml" >>Cargo.toml
  printf '\n[[bin]]\nname = "pgherd-earlier"\npath = "src/main.rs"\n' >>operator/Cargo.toml
}

if [ -s "$OUT/pgherd-earlier.tar" ] && [ -x "$OUT/pgherd" ]; then exit 0; fi
mkdir -p "$OUT"
TMP=$(mktemp -d "$OUT/.tmp.XXXXXX")
trap 'rm -rf "$TMP"' EXIT
git -C "$CHECKOUT" archive --prefix=source/ "$COMMIT" | tar -x --ignore-zeros -C "$TMP"
(
  target=$(realpath -m "$TARGET")
  cd "$TMP/source"
  adapt_manifests
  # Packages are selected as in the Makefile, so that dependencies get the same features.
  if [ -n "${PROFILE:-}" ]; then selection=(--release --package pgherd); else selection=(--workspace); fi
  CARGO_INCREMENTAL=0 cargo build "${selection[@]}" --bin pgherd-earlier --target-dir "$target"
)
cp -r "$TMP/source/charts" "$OUT/"
cp "$BUILT/pgherd-earlier" "$OUT/pgherd"
# A commit without this file has the local images as its chart's defaults.
values=$TMP/source/e2e/cluster/values.yaml
if [ -f "$values" ]; then cp "$values" "$OUT/"; else echo '{}' >"$OUT/values.yaml"; fi
# Earlier commits found PgBouncer in the image of PostgreSQL.
sed -i "s|^poolerImage:.*|$(grep '^poolerImage:' "$CHECKOUT/e2e/cluster/values.yaml")|" "$OUT/values.yaml"
# Code that is less optimised than it was in its own time needs deeper stacks.
static_image pgherd "localhost/pgherd:${OUT##*/}" 65532:65532 "$BUILT/pgherd-earlier" RUST_MIN_STACK=16777216
mv "$OUT/pgherd.tar" "$OUT/pgherd-earlier.tar"
