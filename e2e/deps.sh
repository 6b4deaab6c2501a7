#!/usr/bin/env bash
# deps.sh [tests] : what a build needs on a bare Debian or Ubuntu: packages, and a Rust that is new enough. `tests` adds what
# the tests need. The cluster installs its own (cluster/build.sh).
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/cluster/lib.sh"

PACKAGES=(gcc libc6-dev make binutils pkg-config ca-certificates curl git jq openssl)

# True if the version $1 is at least $2.
at_least() { [ "$(printf '%s\n%s\n' "$2" "$1" | sort -V | head -n 1)" = "$2" ]; }

check_rust() {
  local wanted have=none
  wanted=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' "$CHECKOUT/Cargo.toml")
  if command -v cargo >/dev/null; then have=$(cargo --version | cut -d' ' -f2); fi
  if [ "$have" != none ] && at_least "$have" "$wanted"; then return 0; fi
  {
    echo "error: pgherd needs Rust $wanted or newer (here: $have). Get it by:"
    if command -v rustup >/dev/null; then
      echo "    rustup toolchain install stable && rustup default stable"
    else
      echo "    curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal -c rustfmt -c clippy"
      echo "    . \"\$HOME/.cargo/env\""
    fi
    echo "and run make again."
  } >&2
  exit 1
}

# Tests run against a real server, the distribution's, and open backups with the commands that users have.
add_test_packages() {
  PACKAGES+=(shellcheck cppcheck zstd age)
  if compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null; then return 0; fi
  PACKAGES+=(postgresql)
  # The package would create a database and start it.
  if [ ! -e /etc/postgresql-common/createcluster.conf ] && [ "$(id -u)" = 0 ]; then
    mkdir -p /etc/postgresql-common
    echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf
  fi
}

[ "${1:-}" != tests ] || add_test_packages
need_packages "${PACKAGES[@]}"
check_rust
