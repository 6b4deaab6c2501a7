#!/usr/bin/env bash
# arm64.sh COMMAND... : cross-compiles pgherd for arm64, and runs a command that finds it in PGHERD_ARM64, and QEMU on PATH.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"

TRIPLE=aarch64-unknown-linux-gnu
command -v aarch64-linux-gnu-gcc >/dev/null || need_packages gcc-aarch64-linux-gnu libc6-dev-arm64-cross
need_packages qemu-user
[ -d "$(rustc --print target-libdir --target $TRIPLE)" ] || rustup target add $TRIPLE
CC_aarch64_unknown_linux_gnu=aarch64-linux-gnu-gcc CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc \
  cargo build --locked --target $TRIPLE --package pgherd-features --package pgherd --bin pgherd
PGHERD_ARM64=$(realpath "$TARGET/$TRIPLE/debug/pgherd") exec "$@"
