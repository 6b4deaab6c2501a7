#!/usr/bin/env bash
# try.sh CHART [HELM-FLAG...] : tries the pgherd that is installed in kubectl's current context, with the plugin that is on PATH.
# A database from CHART, which is the chart postgres-cluster, must keep its rows through a backup, a failover and a restore.
# The database and the store of examples/store get new namespaces, which are deleted at the end.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../e2e/cluster/lib.sh"

export NAMESPACE=pgherd-try-$EPOCHSECONDS
export STORE_NAMESPACE=$NAMESPACE-store

k() { kubectl --namespace "$NAMESPACE" "$@"; }
plugin() { kubectl pgherd "$1" --namespace "$NAMESPACE" "${@:2}"; }
sql() { plugin psql "$1" -- -XAtq -c "$2" </dev/null; }
find_primary() { k get pgc/shop -o 'jsonpath={.status.primary}'; }
writes_on_another() { [ "$(find_primary)" != "$1" ] && sql shop 'UPDATE kept SET n = n'; }

finish() {
  if [ $? != 0 ]; then
    k get pgc,pgb,pods,events || true
    kubectl --namespace "$STORE_NAMESPACE" get pods,events || true
    plugin explain shop || true
  fi
  kubectl delete namespace "$NAMESPACE" "$STORE_NAMESPACE" --ignore-not-found --timeout=5m
}

create_database() {
  helm install shop "$@" --namespace "$NAMESPACE" --values - >/dev/null <<YAML
cluster:
  version: 17
  instances: 3
  synchronous: {mode: Required}
  backup:
    objectStore:
      endpoint: https://minio.$STORE_NAMESPACE.svc:9000
      bucket: backups
      credentialsSecretRef: {name: minio}
      caSecretRef: {name: minio-ca}
YAML
  k wait --for=condition=Ready pgc/shop --timeout=10m
}

fail_over() {
  local primary
  primary=$(find_primary)
  k delete pod "$primary" --wait=false
  until_ok 300 "another primary than $primary" writes_on_another "$primary"
}

[ $# -gt 0 ] || die "name the chart of the database, as in: release/try.sh charts/postgres-cluster"
kubectl pgherd --version
kubectl create namespace "$NAMESPACE"
trap finish EXIT
"$CHECKOUT/examples/store/install.sh"
create_database "$@"
sql shop 'CREATE TABLE kept AS SELECT generate_series(1, 1000) AS n'
plugin backup shop
fail_over
# The backup lacks this row, so the restore needs the archived WAL of both primaries.
sql shop 'INSERT INTO kept VALUES (1001)'
plugin restore shop --to now --into shop-copy --yes
rows=$(sql shop-copy 'SELECT count(*) FROM kept')
[ "$rows" = 1001 ] || die "the restored copy has $rows rows instead of 1001"
echo "The database has kept its rows through a backup, a failover and a restore."
