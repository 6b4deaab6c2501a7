#!/usr/bin/env bash
# install.sh : starts a small S3 store in kubectl's current context, at https://minio.minio.svc:9000 with the bucket `backups`.
# The store gets random keys and a private CA. Databases find them in the Secrets `minio` and `minio-ca`. It reads the environment:
#   NAMESPACE        gets those two Secrets. By default it is the current namespace.
#   STORE_NAMESPACE  is created for the store, and is the second part of its address. By default it is minio.
# It needs only kubectl and openssl. Keep it to what macOS has: bash 3.2 and LibreSSL.
set -euo pipefail
NAMESPACE=${NAMESPACE:-}
STORE_NAMESPACE=${STORE_NAMESPACE:-minio}
HOST=minio.$STORE_NAMESPACE.svc
MANIFEST=$(cd "$(dirname "$0")" && pwd)/seaweedfs.yaml

for_store() { kubectl --namespace "$STORE_NAMESPACE" "$@"; }
for_databases() { kubectl --namespace "$NAMESPACE" "$@"; }
die() {
  echo "error: $*" >&2
  exit 1
}

# Objects with these names may belong to a real store.
refuse_existing() {
  local found
  found=$(for_databases get "namespace/$STORE_NAMESPACE" secret/minio secret/minio-ca --ignore-not-found -o name | xargs)
  [ -z "$found" ] || die "nothing was changed, because these objects exist already: $found. If an earlier run of this script made them, delete them first."
}

write_keys() {
  openssl rand -hex 10 | tr -d '\n' >accessKeyId
  openssl rand -hex 20 | tr -d '\n' >secretAccessKey
  cat >s3.json <<JSON
{"identities": [{
  "name": "pgherd",
  "credentials": [{"accessKey": "$(cat accessKeyId)", "secretKey": "$(cat secretAccessKey)"}],
  "actions": ["Read", "Write", "List"]
}]}
JSON
}

# write_certificate NAME EXTENSION SIGNING-FLAG... : writes NAME.key and NAME.crt.
write_certificate() {
  echo "$2" >"$1.ext"
  {
    openssl req -new -newkey rsa:2048 -nodes -subj "/CN=store-$1" -keyout "$1.key" -out "$1.csr" &&
      openssl x509 -req -sha256 -days 3650 -in "$1.csr" -extfile "$1.ext" -out "$1.crt" "${@:3}"
  } 2>openssl.log || die "openssl could not make a certificate: $(cat openssl.log)"
}

start_store() {
  local answer
  kubectl create namespace "$STORE_NAMESPACE"
  for_store create secret generic seaweedfs --from-file="$TMP/s3.json" --from-file="$TMP/tls.crt" --from-file="$TMP/tls.key"
  for_store apply -f "$MANIFEST"
  for_store rollout status deploy/seaweedfs --timeout=10m
  # The exit code of `weed shell` does not say whether its command worked.
  answer=$(for_store exec -i deploy/seaweedfs -- weed shell -master=127.0.0.1:9333 <<<'s3.bucket.create -name backups' 2>&1) &&
    [[ $answer = *"created bucket backups"* ]] || die "the store did not create the bucket: $answer"
}

[ $# = 0 ] || die "this script takes no arguments. Set NAMESPACE or STORE_NAMESPACE to choose other namespaces."
refuse_existing
TMP=$(mktemp -d)
trap 'rm -rf "$TMP"' EXIT
(
  cd "$TMP"
  write_keys
  write_certificate ca basicConstraints=critical,CA:TRUE -signkey ca.key
  write_certificate tls "subjectAltName=DNS:$HOST" -CA ca.crt -CAkey ca.key -CAcreateserial
)
for_databases create secret generic minio --from-file="$TMP/accessKeyId" --from-file="$TMP/secretAccessKey"
for_databases create secret generic minio-ca --from-file="$TMP/ca.crt"
start_store
echo "The store is ready at https://$HOST:9000, with the bucket backups."
