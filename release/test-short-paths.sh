#!/usr/bin/env bash
# test-short-paths.sh PROGRAM : publishes any static program as pgherd to a registry that, like Docker Hub, answers 401 to a repository
# with more than two path segments. It needs no cluster.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../e2e/cluster/lib.sh"

PORT=${PGHERD_REGISTRY_PORT:-5444}
TMP=$(mktemp -d)
trap 'jobs -p | xargs -r kill; wait; rm -rf "$TMP"' EXIT
export REGISTRY=127.0.0.1:$PORT/team TAG=0.0.1 PROGRAMS=$TMP/programs FILES=$TMP/files SSL_CERT_DIR=$TMP/trusted:/etc/ssl/certs

start_registry() {
  need_unpacked docker-registry docker-registry
  PATH=$PATH:$CACHE/packages/nginx/usr/sbin
  need_unpacked nginx nginx
  mkdir "$TMP/trusted"
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=registry -addext subjectAltName=IP:127.0.0.1 \
    -keyout "$TMP/key" -out "$TMP/trusted/ca.crt" 2>/dev/null
  cat >"$TMP/registry.yaml" <<C
version: 0.1
storage: {filesystem: {rootdirectory: $TMP/data}}
http: {net: unix, addr: $TMP/socket, relativeurls: true}
C
  cat >"$TMP/nginx.conf" <<C
daemon off; master_process off; pid $TMP/pid; events {}
http {
  access_log off; client_max_body_size 0;
  $(for kind in client_body proxy fastcgi uwsgi scgi; do echo "${kind}_temp_path $TMP/$kind;"; done)
  server {
    listen 127.0.0.1:$PORT ssl; ssl_certificate $TMP/trusted/ca.crt; ssl_certificate_key $TMP/key;
    location ~ ^/v2/([^/]+/[^/]+/(blobs|manifests|tags)/|\$) { proxy_pass http://unix:$TMP/socket; }
    location / { return 401 '{"errors": [{"code": "UNAUTHORIZED", "message": "authentication required"}]}'; }
  }
}
C
  docker-registry serve "$TMP/registry.yaml" >"$TMP/registry.log" 2>&1 &
  nginx -e "$TMP/nginx.log" -c "$TMP/nginx.conf" &
  until_ok 60 "the registry" ask ""
}

ask() { curl -fsS --cacert "$TMP/trusted/ca.crt" "https://127.0.0.1:$PORT/v2/$1"; }

# refused WORDS SETTING... : publishing with these settings fails, and says so.
refused() {
  local said
  if said=$(env "${@:2}" "$CHECKOUT/release/publish.sh" 2>&1); then die "${*:2}: it was published"; fi
  [[ $said = *"$1"* ]] || die "${*:2}: expected \"$1\", found \"$said\""
}

start_registry
install -D "$1" "$PROGRAMS/linux/$(dpkg --print-architecture)/pgherd"
refused "add CHARTS=$REGISTRY"
if ask team/pgherd/tags/list 2>/dev/null; then die "the run that failed has left an image"; fi
refused "a chart would replace the image" CHARTS="$REGISTRY" IMAGE_NAME=pgherd
refused "a chart would replace the image" CHARTS="$REGISTRY" IMAGE_NAME=pgherd-store

CHARTS=$REGISTRY "$CHECKOUT/release/publish.sh"
PATH=$PATH:$BIN helm template pgherd "oci://$REGISTRY/pgherd" --version $TAG --kube-version 1.33.0 >"$TMP/rendered.yaml"
grep -qF "$REGISTRY/pgherd-operator:$TAG" "$TMP/rendered.yaml" || die "the chart names another image"
PATH=$PATH:$BIN helm template backups "oci://$REGISTRY/pgherd-store" --version $TAG --kube-version 1.33.0 --set size=1Gi >"$TMP/rendered.yaml"
grep -q 'exec versitygw' "$TMP/rendered.yaml" || die "the chart pgherd-store lacks its script"
refused "choose another TAG" CHARTS="$REGISTRY"
refused "pgherd-operator has $TAG already" CHARTS="127.0.0.1:$PORT/other" IMAGE_NAME=pgherd-operator
echo "published to a registry with two path segments"
