#!/usr/bin/env bash
# compile.sh FOLDER PLATFORM... : the optimised programs of each platform, into FOLDER/PLATFORM: kubectl-pgherd, and on Linux pgherd.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

# prepare TRIPLE COMPILER PACKAGE... : Rust's library for a target, and the C compiler that also links for it.
prepare() {
  local name=${1//-/_}
  command -v "$2" >/dev/null || need_packages "${@:3}"
  [ -d "$(rustc --print target-libdir --target "$1")" ] || rustup target add "$1" ||
    die "Rust has no target $1 here: install it, or leave its platform out of PLATFORMS"
  [ "$1" != "$(rustc --print host-tuple)" ] || return 0
  export "CC_$name=$2" "CARGO_TARGET_${name^^}_LINKER=$2"
  # Ubuntu's gcc would call functions that only glibc has.
  [[ $1 != *-musl ]] || export "CFLAGS_$name=-U_FORTIFY_SOURCE"
}

# plan PLATFORM : prepares its targets, and adds to BUILDS.
plan() {
  local arch=${1#*/} cpu
  case $1 in
    linux/amd64) cpu=x86_64 ;;
    linux/arm64) cpu=aarch64 ;;
    windows/amd64)
      prepare x86_64-pc-windows-gnu x86_64-w64-mingw32-gcc gcc-mingw-w64-x86-64-win32
      BUILDS+=("$1 x86_64-pc-windows-gnu pgherd-plugin kubectl-pgherd.exe")
      return 0
      ;;
    *) die "PLATFORMS has $1: choose from linux/amd64, linux/arm64 and windows/amd64" ;;
  esac
  prepare "$cpu-unknown-linux-gnu" "$cpu-linux-gnu-gcc" "gcc-${cpu/_/-}-linux-gnu" "libc6-dev-$arch-cross"
  # The plugin runs on any desktop, where a static glibc would load that machine's name service, and can crash.
  prepare "$cpu-unknown-linux-musl" "$cpu-linux-gnu-gcc"
  BUILDS+=("$1 $cpu-unknown-linux-gnu pgherd pgherd" "$1 $cpu-unknown-linux-musl pgherd-plugin kubectl-pgherd")
}

# A release names exactly the present commit. Other builds keep an earlier one while their sources stay the same (operator/build.rs).
if [ -z "${PGHERD_COMMIT:-}" ] && [ -e .git ] && command -v git >/dev/null; then
  PGHERD_COMMIT=$(git describe --always --abbrev=8 --exclude='*' --dirty=-modified)
  export PGHERD_COMMIT
fi

# What is missing is found before the first long build.
BUILDS=()
for platform in "${@:2}"; do plan "$platform"; done
for build in "${BUILDS[@]}"; do
  read -r platform triple package file <<<"$build"
  cargo build --release --locked --target "$triple" --package "$package" --bin "${file%.exe}"
  install -D "$TARGET/$triple/release/$file" "$1/$platform/$file"
done
