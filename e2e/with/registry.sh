#!/usr/bin/env bash
# registry.sh COMMAND... : runs a command beside an empty registry with TLS, which this machine and the embedded nodes reach as
# $REGISTRY and trust.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"
. "$HERE/pki.sh"

PORT=${PGHERD_REGISTRY_PORT:-5443}
DIR=$STATE/registries/127.0.0.1:$PORT
need_unpacked docker-registry docker-registry
TMP=$(mktemp -d)
trap 'jobs -p | xargs -r kill; rm -rf "$TMP" "$DIR"' EXIT

(cd "$STATE/pki" && certificate registry /CN=registry IP:127.0.0.1) 2>>"$STATE/log/pki.log"
install -D "$STATE/pki/ca.crt" "$TMP/trusted/ca.crt"
mkdir -p "$DIR"
printf '[host."https://127.0.0.1:%s"]\nca = "%s"\n' "$PORT" "$STATE/pki/ca.crt" >"$DIR/hosts.toml"
cat >"$TMP/config.yaml" <<C
version: 0.1
storage: {filesystem: {rootdirectory: $TMP/data}}
http: {net: unix, addr: $TMP/socket, tls: {certificate: $STATE/pki/registry.crt, key: $STATE/pki/registry.key}}
C
docker-registry serve "$TMP/config.yaml" >"$STATE/log/registry.log" 2>&1 &
for network in /proc/$$/ns/net "${NODES[@]/#//run/netns/}"; do
  nsenter --net="$network" socat "TCP-LISTEN:$PORT,bind=127.0.0.1,reuseaddr,fork" "UNIX-CONNECT:$TMP/socket" 2>/dev/null &
  until_ok 60 "the registry ($STATE/log/registry.log)" \
    nsenter --net="$network" curl -fsS --cacert "$STATE/pki/ca.crt" "https://127.0.0.1:$PORT/v2/"
done
REGISTRY=127.0.0.1:$PORT/team SSL_CERT_DIR=$TMP/trusted:/etc/ssl/certs "$@"
