#!/usr/bin/env bash
# test-publish.sh PGHERD PLUGIN : publishes these programs to $REGISTRY, and installs from there as a user does, outside the checkout. A
# database must become Ready, be backed up and fail over. It replaces the operator, and uninstalls it at the end.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../e2e/cluster/lib.sh"

NAMESPACE=e2e-publish
TMP=$(mktemp -d)
# A new tag each time, so that the nodes have to pull.
export TAG=0.0.$EPOCHSECONDS PROGRAMS=$TMP/programs FILES=$TMP/files

k() { kubectl --namespace $NAMESPACE "$@"; }
field() { k get "$1" -o "jsonpath={$2}"; }
sql() { k exec "$(field pgc/shop .status.primary)" -c postgres -- psql -XAtq app -c "$1"; }
of_store() { kubectl -n minio get secret "$1" -o go-template="{{index .data \"$2\" | base64decode}}"; }
expect() { [[ $2 = *"$3"* ]] || die "$1: expected \"$3\", found \"$2\""; }

finish() {
  [ $? = 0 ] || k get pgc,pgb,pods,events || true
  kubectl delete namespace $NAMESPACE --ignore-not-found --timeout=300s
  helm uninstall pgherd --namespace pgherd-system --ignore-not-found >/dev/null
  rm -rf "$TMP"
}

publish() {
  install -D -t "$PROGRAMS/linux/$(dpkg --print-architecture)" "$1" "$2"
  "$CHECKOUT/release/publish.sh"
  expect "publishing twice" "$("$CHECKOUT/release/publish.sh" 2>&1)" "choose another TAG"
  cd "$FILES"
  sha256sum --check --quiet SHA256SUMS
  expect install.yaml "$(grep ' image: "' install.yaml)" "$REGISTRY/pgherd:$TAG"
  expect SBOM "$(jq -c '[.components[].name]' pgherd.cdx.json)" '"rustls"'
  expect "krew's manifest" "$(cat pgherd.yaml)" "$(sha256sum kubectl-pgherd-*.tar.gz | cut -d' ' -f1)"
  tar -xf kubectl-pgherd-*.tar.gz LICENSE kubectl-pgherd
  ./kubectl-pgherd --version
}

install_both_charts() {
  helm upgrade --install pgherd "oci://$REGISTRY/charts/pgherd" --version "$TAG" --namespace pgherd-system --create-namespace \
    --take-ownership --force-conflicts --set postgresImages.17=localhost/pgherd-postgres:17 --wait >/dev/null
  own_namespace $NAMESPACE
  k create secret generic minio --from-file=accessKeyId=<(of_store minio-root user) \
    --from-file=secretAccessKey=<(of_store minio-root password) --from-file=ca.crt=<(of_store minio-tls ca.crt)
  helm install shop "oci://$REGISTRY/charts/postgres-cluster" --version "$TAG" --namespace $NAMESPACE --values - >/dev/null <<Y
cluster:
  version: 17
  instances: 3
  synchronous: {mode: Required}
  backup:
    objectStore: {endpoint: "https://minio.minio.svc:9000", bucket: backups, credentialsSecretRef: {name: minio}, caSecretRef: {name: minio}}
Y
  k wait --for=condition=Ready pgc/shop --timeout=300s
  expect "the agent's image" "$(field pod/shop-0 '.status.initContainerStatuses[*].imageID')" "$REGISTRY/pgherd@$(cat image.digest)"
}

writes_on_another() { [ "$(field pgc/shop .status.primary)" != "$1" ] && sql 'UPDATE kept SET n = n'; }

back_up_and_fail_over() {
  local primary
  sql 'CREATE TABLE kept AS SELECT generate_series(1, 1000) AS n'
  k apply -f - <<<'{"apiVersion": "pgherd.dev/v1alpha1", "kind": "Backup", "metadata": {"name": "first"}, "spec": {"clusterRef": {"name": "shop"}}}'
  k wait '--for=jsonpath={.status.restorable}=true' pgb/first --timeout=300s
  primary=$(field pgc/shop .status.primary)
  k delete pod "$primary" --wait=false
  until_ok 300 "another primary than $primary" writes_on_another "$primary"
  expect "rows after the failover" "$(sql 'SELECT sum(n) FROM kept')" 500500
}

trap finish EXIT
publish "$@"
install_both_charts
back_up_and_fail_over
echo "published, installed, backed up and failed over"
