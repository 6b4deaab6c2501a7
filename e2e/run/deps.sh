#!/usr/bin/env bash
# deps.sh [system|tests|demo|patroni] : checks what a build needs on Debian or Ubuntu, and reports all that is missing at once. As root, it
# installs missing packages instead. `tests`, `demo` and `patroni` add what those need, and `system` checks only the operating system.
# The embedded cluster installs its own packages (cluster/build.sh).
set -euo pipefail

OTHER_WAY='Docker and kind can run pgherd without Rust and without root: see README.md#with-docker-and-kind'

# This comes before lib.sh, which needs GNU's programs.
if [ "$(uname -s)" != Linux ] || ! command -v apt-get >/dev/null; then
  printf 'error: this command works only on Debian and Ubuntu.\n%s\n' "$OTHER_WAY" >&2
  exit 1
fi
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"

PACKAGES=(gcc libc6-dev make binutils pkg-config ca-certificates curl git jq openssl)
PROBLEMS=()

is_root() { [ "$(id -u)" = 0 ]; }

# True if the version $1 is at least $2.
at_least() { [ "$(printf '%s\n%s\n' "$2" "$1" | sort -V | head -n 1)" = "$2" ]; }

check_rust() {
  local wanted have how="rustup toolchain install stable && rustup default stable"
  wanted=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' "$CHECKOUT/Cargo.toml")
  have=$(cargo --version 2>/dev/null | cut -d' ' -f2) || have=none
  if [ "$have" != none ] && at_least "$have" "$wanted"; then return 0; fi
  command -v rustup >/dev/null ||
    how="curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal -c rustfmt -c clippy"
  PROBLEMS+=("pgherd needs Rust $wanted or newer, and this machine has $have. Run: $how")
}

check_packages() {
  local missing
  mapfile -t missing < <(list_missing_packages "${PACKAGES[@]}")
  [ ${#missing[@]} = 0 ] || is_root || PROBLEMS+=("Packages are missing. Run: sudo apt-get install ${missing[*]}")
}

# Tests run against a real server, the distribution's, and open backups with the commands that users have.
add_test_packages() {
  PACKAGES+=(shellcheck cppcheck zstd age)
  command -v fincore >/dev/null || PACKAGES+=(util-linux-extra)
  if compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null; then return 0; fi
  PACKAGES+=(postgresql)
  # The package would create a database and start it.
  if [ ! -e /etc/postgresql-common/createcluster.conf ] && is_root; then
    mkdir -p /etc/postgresql-common
    echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf
  fi
}

# images/postgres/build.sh and cluster/build.sh would ask for these one after the other, while Rust compiles.
add_demo_packages() {
  PACKAGES+=(mmdebstrap debian-archive-keyring busybox iproute2 procps)
  is_root || PACKAGES+=(uidmap)
  [ -n "$CONDA" ] || command -v go >/dev/null || PACKAGES+=(golang-go)
}

check_embedded() {
  if ! is_root; then
    PROBLEMS+=("The local Kubernetes needs root, or else kind and a Docker that you may use (try: docker info).")
  elif ! unshare --net --mount true 2>/dev/null; then
    PROBLEMS+=("The local Kubernetes needs network namespaces and mounts, which are forbidden here, as in most containers.")
  elif [ ! -e "$STATE/engine" ] && ! is_api_port_free; then
    PROBLEMS+=("The port $API_PORT on 127.0.0.1 is taken. Set PGHERD_API_PORT to another one.")
  fi
}

check_kind() {
  command -v kind >/dev/null || PROBLEMS+=("kind is not installed.")
  docker info >/dev/null 2>&1 || PROBLEMS+=("kind needs a Docker that you may use (try: docker info).")
}

check_demo() {
  local engine
  add_demo_packages
  engine=$("$HERE/cluster.sh" engine)
  case $engine in
    embedded) check_embedded ;;
    kind) check_kind ;;
    external) PACKAGES+=(skopeo) ;;
    *) PROBLEMS+=("PGHERD_ENGINE must be embedded, kind or external, not $engine.") ;;
  esac
}

case ${1:-} in
  '') ;;
  system) exit 0 ;;
  tests) add_test_packages ;;
  demo) check_demo ;;
  patroni) PACKAGES+=(patroni python3-etcd etcd-server) ;;
  *) die "usage: deps.sh [system|tests|demo|patroni]" ;;
esac
check_rust
check_packages
if [ ${#PROBLEMS[@]} -gt 0 ]; then
  printf 'error: %s\n' "${PROBLEMS[@]}" >&2
  [ "${1:-}" != demo ] || echo "$OTHER_WAY" >&2
  exit 1
fi
need_packages "${PACKAGES[@]}"
