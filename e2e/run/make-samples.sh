#!/usr/bin/env bash
# make-samples.sh EARLIER OUT : has an earlier version make backups on the local Kubernetes, and stores them in the folder OUT.
# images/pgherd/earlier.sh makes the folder EARLIER. operator/tests/streams/released.rs describes the samples, and restores them.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"

[ $# = 2 ] || die "usage: make-samples.sh EARLIER OUT"
EARLIER=$1
OUT=$2
WORK=$(mktemp -d)
PREFIX=samples-$$
SUM="SELECT count(*), md5(string_agg(id || ':' || name, ',' ORDER BY id)) FROM item"

k() { kubectl --namespace samples "$@"; }
find_primary() { k get "pgc/$1" -o 'jsonpath={.status.primary}'; }
# sql CLUSTER STATEMENT : runs it on the primary, which can be either instance of a new cluster.
sql() { k exec "$(find_primary "$1")" -c postgres -- psql -XqAt -v ON_ERROR_STOP=1 -c "$2" app; }
add_rows() { sql "$1" "INSERT INTO item (name) SELECT md5(random()::text) FROM generate_series(1, 1000)"; }
is_archived() { [ "$(sql "$1" "SELECT last_archived_wal >= '$2' FROM pg_stat_archiver")" = t ]; }

stop() {
  kubectl delete namespace samples --ignore-not-found >/dev/null
  rm -rf "$WORK"
  install_pgherd
}

# create NAME INSTANCES ENCRYPTION : a cluster with a backup of the same name, and with rows from before and after it.
create() {
  k apply -f - <<END
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata: {name: $1}
spec:
  version: 17
  instances: $2
  storage: {size: 1Gi}
  backup:
    objectStore: {endpoint: "https://minio.minio.svc:9000", bucket: backups, prefix: $PREFIX, credentialsSecretRef: {name: minio}, caSecretRef: {name: minio-ca}}
    encryption: $3
    automatic: false
END
  k wait --for=condition=Ready --timeout=5m "pgc/$1"
  sql "$1" "CREATE TABLE item (id serial PRIMARY KEY, name text)"
  add_rows "$1"
  jq -n --arg name "$1" '{apiVersion: "pgherd.dev/v1alpha1", kind: "Backup", metadata: {$name}, spec: {clusterRef: {$name}}}' | k apply -f -
  k wait --for=condition=Ready --timeout=5m "pgb/$1"
  add_rows "$1"
}

# note KEY CLUSTER : records the sum of the rows, and waits until the archive has them.
note() {
  local sum segment
  sum=$(sql "$2" "$SUM")
  echo "$1 $sum" >>"$WORK/sample/expected"
  segment=$(sql "$2" "SELECT pg_walfile_name(pg_switch_wal() - 1)")
  until_ok 120 "the upload of $segment" is_archived "$2" "$segment"
}

# Prints the objects as a tar file, and deletes them.
take_objects() {
  kubectl --namespace minio exec -i deploy/minio -- sh -es "$PREFIX" <<'END'
export MC_HOST_local="https://$(cat /credentials/user):$(cat /credentials/password)@localhost:9000" MC_CONFIG_DIR=/tmp/mc SSL_CERT_FILE=/certs/CAs/ca.crt
/mc --quiet cp --recursive "local/backups/$1/" "/tmp/$1/" >/dev/null
/mc --quiet rm --recursive --force "local/backups/$1/" >/dev/null
tar -c -C "/tmp/$1" .
rm -r "/tmp/$1"
END
}

main() {
  local replica identity=$WORK/sample/age-identity.txt
  trap stop EXIT
  need_unpacked age-keygen age
  mkdir "$WORK/sample"
  age-keygen -o "$identity"
  "$HERE/load-image.sh" "$EARLIER/pgherd-earlier.tar"
  install_chart "$EARLIER/charts/pgherd" --values "$EARLIER/values.yaml" --set-string "image.tag=${EARLIER##*/}"
  kubectl create namespace samples
  provide_store_secrets samples
  k create secret generic age --from-file="identity=$identity"

  create sealed 1 "{recipients: [$(age-keygen -y "$identity")], identitySecretRef: {name: age}}"
  note sealed sealed
  create old 2 null
  k get pgb old -o 'jsonpath=first {.status.id}{"\n"}' >>"$WORK/sample/expected"
  sql old "SELECT pg_create_restore_point('before-switch')"
  note point old
  if [ "$(find_primary old)" = old-0 ]; then replica=old-1; else replica=old-0; fi
  k annotate pgc old "pgherd.dev/switchover=$replica"
  k wait --for="jsonpath={.status.primary}=$replica" --timeout=5m pgc/old
  k wait --for=condition=Ready --timeout=5m pgc/old
  add_rows old
  note end old

  kubectl delete namespace samples
  take_objects >"$WORK/sample/bucket.tar"
  mkdir -p "$OUT"
  cp "$WORK"/sample/* "$OUT"
}

main
