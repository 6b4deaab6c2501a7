#!/usr/bin/env bash
# install.sh : installs the client libraries and builds the programs that use them, in $PGHERD_CACHE/clients. Nothing is done where
# that is current. Languages that are missing come by apt, but for Rust and Go, which the cluster needs as well.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

# Of Rails too there is what Debian has.
missing_packages() {
  python3 -c 'import ensurepip, venv' 2>/dev/null || echo python3-venv
  command -v npm >/dev/null || printf '%s\n' nodejs npm
  command -v java >/dev/null || echo default-jdk-headless
  command -v mvn >/dev/null || echo maven
  ruby -e 'require "active_record"; require "pg"' 2>/dev/null || printf '%s\n' ruby-activerecord ruby-pg
}

install_packages() {
  local missing
  mapfile -t missing < <(missing_packages)
  [ ${#missing[@]} -gt 0 ] || return 0
  command -v apt-get >/dev/null || die "not a Debian: please install the like of: ${missing[*]}"
  need_root
  with_heartbeat "apt-get install ${missing[*]}" "$CACHE/log/apt-install-clients.log" \
    env DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends "${missing[@]}"
}

install_python() {
  [ -x "$INSTALLED/venv/bin/pip" ] || python3 -m venv "$INSTALLED/venv"
  "$INSTALLED/venv/bin/pip" install --disable-pip-version-check -r python/requirements.txt
}

install_all() {
  cd "$INSTALLED/sources"
  install_python
  (cd node && npm install --no-fund --no-audit --ignore-scripts)
  mvn -B dependency:copy -Dartifact="org.postgresql:postgresql:$PGJDBC_VERSION" -DoutputDirectory="$INSTALLED/java"
  go build -C go -o "$INSTALLED/bin/" ./...
  cargo build --manifest-path rust/Cargo.toml --target-dir "$INSTALLED/target"
}

main() {
  local sources renderer=$CLIENTS/../../operator/core/src/postgres/connection.rs
  sources=$(cd "$CLIENTS" && find . "$renderer" -type f -print0 | sort -z | xargs -0 sha256sum | sha256sum)
  [ "$(cat "$INSTALLED/installed" 2>/dev/null)" != "$sources" ] || return 0
  mkdir -p "$INSTALLED/sources" "$INSTALLED/bin" "$CACHE/log"
  # Outside the tree, since npm and cargo write beside what they read. What they installed before stays.
  cp -rp "$CLIENTS"/{python,node,java,go,rust,ruby,psql} "$INSTALLED/sources/"
  cp -p "$renderer" "$INSTALLED/sources/rust/src/"
  install_packages
  # Where there was no Go, the cluster has fetched one.
  export PATH=$CACHE/go-$GO_VERSION/bin:$PATH
  export -f install_all install_python
  export INSTALLED PGJDBC_VERSION
  with_heartbeat "client libraries" "$CACHE/log/clients.log" bash -euo pipefail -c install_all
  echo "$sources" >"$INSTALLED/installed"
}

main
