#!/usr/bin/env bash
# Runs clippy on the product and its tests for a Mac with Apple's processors. zig compiles the C of the dependencies. Nothing is linked.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"

TRIPLE=aarch64-apple-darwin
TOOLS=$CACHE/tools/mac-1.96

install_tools() {
  [ -n "$CONDA" ] || die "Rust for a Mac and zig come from conda-forge: install micromamba, mamba or conda"
  mkdir -p "$CACHE/log"
  with_heartbeat "Rust for a Mac, and zig" "$CACHE/log/mac.log" conda_create "$TOOLS" rust=1.96 "rust-std-$TRIPLE=1.96" zig
  printf '#!/bin/sh\nexec zig ar "$@"\n' >"$TOOLS/bin/mac-ar"
  # zig has other names for the targets than clang. Its own comes last, so it counts.
  printf '#!/bin/sh\nexec zig cc "$@" -target aarch64-macos\n' >"$TOOLS/bin/mac-cc"
  chmod +x "$TOOLS/bin/mac-ar" "$TOOLS/bin/mac-cc"
}

[ -x "$TOOLS/bin/mac-cc" ] || install_tools
cd "$CHECKOUT"
# conda-forge's Rust would look for conda-forge's C compiler to link the build scripts.
HOST_LINKER=CARGO_TARGET_$(uname -m | tr '[:lower:]' '[:upper:]')_UNKNOWN_LINUX_GNU_LINKER
env PATH="$TOOLS/bin:$PATH" "$HOST_LINKER=cc" CC_aarch64_apple_darwin=mac-cc AR_aarch64_apple_darwin=mac-ar CARGO_TARGET_DIR="$TARGET/mac" \
  cargo clippy --locked --all-targets --target $TRIPLE -- -D warnings
