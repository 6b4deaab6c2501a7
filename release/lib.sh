# shellcheck shell=bash
# Shared by the scripts of this folder, which run in the checkout's root. Sourced.
. "$(dirname "${BASH_SOURCE[0]}")/../e2e/cluster/lib.sh"
cd "$CHECKOUT" || exit 1

VERSION=$(sed -n '1,/^version = /s/^version = "\(.*\)"/\1/p' Cargo.toml)

need_helm() {
  export PATH=$PATH:$BIN
  command -v helm >/dev/null || "$HERE/build.sh" helm
}

# need_tool NAME VERSION HOW : puts it on PATH from conda-forge, or else says how to install it.
need_tool() {
  local folder=$CACHE/tools/$1-$2
  export PATH=$PATH:$folder/bin
  if command -v "$1" >/dev/null; then return 0; fi
  [ -n "$CONDA" ] || die "$1 is missing: install micromamba, or run \`$3\`"
  mkdir -p "$CACHE/log"
  with_heartbeat "$1 from conda-forge" "$CACHE/log/$1.log" conda_create "$folder" "$1=$2"
}
