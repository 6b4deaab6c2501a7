#!/usr/bin/env bash
# store-keys.sh [NAMESPACE] : copies the keys and the CA of the local MinIO into that namespace or the current one, as the Secrets minio
# and minio-ca.
set -euo pipefail
NAMESPACE=${1:-}

read_key() { kubectl --namespace minio get secret "$1" -o go-template="{{index .data \"$2\" | base64decode}}"; }
put_secret() { kubectl create secret generic "$@" --dry-run=client -o yaml | kubectl apply --namespace "$NAMESPACE" -f -; }

kubectl --namespace minio get secret minio-root minio-tls >/dev/null || {
  echo "error: the local MinIO is not there: run \`make store\`, and run this script in \`e2e/with/cluster.sh bash\`" >&2
  exit 1
}
put_secret minio --from-file=accessKeyId=<(read_key minio-root user) --from-file=secretAccessKey=<(read_key minio-root password)
put_secret minio-ca --from-file=ca.crt=<(read_key minio-tls ca.crt)
