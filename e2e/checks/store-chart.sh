#!/usr/bin/env bash
# store-chart.sh : follows a store of the chart pgherd-store through its life, on the embedded Kubernetes. It is installed by its printed
# lines, gets backups, fills up, is freed by retention, and loses its power. Then its claim alone restores the database.
# Call it by e2e/with/test-cluster.sh.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"

STORE=e2e-store DATABASE=e2e-store-database
OUT=$(mktemp -d)
for_store() { kubectl --namespace $STORE "$@"; }
for_database() { kubectl --namespace $DATABASE "$@"; }
in_store() { for_store exec deployment/backups -- "$@"; }
sql() { for_database exec shop-0 -c postgres -- psql -XAtq app -c "$1"; }
as_superuser() { for_database exec shop-0 -c postgres -- psql -XAtq -U postgres -c "$1"; }

finish() {
  if [ $? != 0 ]; then
    for_store get pods,events || true
    for_store logs --selector app.kubernetes.io/instance --tail 20 || true
    for_database get pgc,pgb,pgbs -o jsonpath='{range .items[*]}{.metadata.name}: {.status}{"\n"}{end}' || true
  fi
  kubectl delete namespace $STORE $DATABASE --ignore-not-found --wait=false >/dev/null
  rm -rf "$OUT"
}

# install_store RELEASE HELM-ARGUMENT... : leaves what Helm prints in $OUT/RELEASE.
install_store() {
  helm upgrade --install "$1" "$CHECKOUT/charts/pgherd-store" --namespace $STORE \
    --set image=localhost/pgherd-store:1,setupImage=localhost/pgherd-store:1 "${@:2}" >"$OUT/$1"
}

# Does what Helm has printed, with the commands and the manifest as they stand there.
create_database() { # RESTORE-ON-CREATE
  own_namespace $DATABASE
  sed -n '/^1\. /,/^3\. /{/^[1-3]\. /!p}' "$OUT/backups" | sed "s/-n default /-n $DATABASE /" | timeout 180 bash -eo pipefail
  for_database apply -f - <<YAML
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata: {name: shop}
$(sed -n '/^spec:/,/^$/p' "$OUT/backups")
    restoreOnCreate: $1
  version: 17
  instances: 1
  storage: {size: 1Gi}
YAML
}

hash_secrets() { for_store get secret backups-keys backups-tls -o jsonpath='{.items[*].data}' | sha256sum; }
count_backups() { in_store find /data/buckets -name backup.json | wc -l; }
has_backups() { [ "$(count_backups)" = "$1" ]; }
is_archived() { [ "$(as_superuser "SELECT last_archived_wal >= '$1' FROM pg_stat_archiver")" = t ]; }
is_refused() { [ "$(as_superuser "SELECT last_failed_wal >= '$1' FROM pg_stat_archiver")" = t ]; }

# Writes a row that compresses to 3 MB, and prints the name of its segment. ext4 can still have 2 MB free after it has refused a write.
write_row() {
  sql "INSERT INTO orders SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 200000)"
  as_superuser 'SELECT pg_walfile_name(pg_switch_wal() - 1)'
}

back_up() { # NAME
  for_database create -f - <<<"{apiVersion: pgherd.dev/v1alpha1, kind: Backup, spec: {clusterRef: {name: shop}},
    metadata: {name: $1, labels: {pgherd.dev/schedule: yearly}}}"
  for_database wait "pgb/$1" --for=jsonpath='{.status.restorable}'=true --timeout=180s
}

keep_last() {
  for_database apply -f - <<<"{apiVersion: pgherd.dev/v1alpha1, kind: BackupSchedule, metadata: {name: yearly},
    spec: {clusterRef: {name: shop}, schedule: '@yearly', retention: {keepLast: $1}}}"
}

install_and_back_up() {
  local secrets
  own_namespace $STORE
  kubectl label namespace $STORE pod-security.kubernetes.io/enforce=restricted
  install_store backups --set size=256Mi,storageClassName=disk-ext4
  create_database IfFound
  secrets=$(hash_secrets)
  install_store backups --set size=256Mi,storageClassName=disk-ext4
  [ "$(hash_secrets)" = "$secrets" ] || die "an upgrade has replaced the keys or the certificate"
  for_database wait pgc/shop --for=condition=RestoredOnCreate --timeout=240s
  kubectl pgherd check shop --store --namespace $DATABASE
  sql 'CREATE TABLE orders (content text)'
  back_up first
  back_up second
  keep_last 5
}

fill_and_free() {
  local segment before
  before=$(count_backups)
  in_store sh -c 'fallocate -l $(($(df -k /data | awk "END {print \$(NF - 2)}") - 1024))k /data/filler; cat /dev/zero >>/data/filler' || true
  segment=$(write_row)
  until_ok 150 "the full store to refuse $segment" is_refused "$segment"
  for_store delete pod --selector app.kubernetes.io/instance=backups
  for_store wait deployment/backups --for=condition=Available --timeout=120s
  has_backups "$before" || die "the full store has $(count_backups) of $before backups"
  if is_archived "$segment"; then die "the store was not full"; fi
  keep_last 1
  until_ok 180 "retention to delete backups from the full store" has_backups 1
  until_ok 180 "$segment to be archived" is_archived "$segment"
  log "a shorter retention has freed the full store"
  # Retention frees about 7 MB, which is not enough for the next row's segment too.
  in_store rm /data/filler
}

is_detached() { ! grep --quiet "$1" /proc/self/mounts; }

lose_all_but_the_claim() {
  local segment volume
  volume=$(for_store get pvc backups -o jsonpath='{.spec.volumeName}')
  segment=$(write_row)
  until_ok 90 "$segment to be archived" is_archived "$segment"
  xfs_io -x -c shutdown "$(awk -v volume="$volume" '$2 ~ volume {print $2; exit}' /proc/self/mounts)"
  if in_store touch /data/alive 2>/dev/null; then die "the volume was not shut down"; fi
  CONTENT=$(sql 'SELECT count(*), md5(string_agg(content, $$$$ ORDER BY content)) FROM orders')
  helm uninstall backups --namespace $STORE
  for_store delete secret backups-keys backups-tls
  for_database delete pgc/shop --wait=false
  for_database delete pod shop-0 --grace-period=1 --wait=false --ignore-not-found
  kubectl delete namespace $DATABASE --timeout=180s
  until_ok 120 "the volume to be unmounted" is_detached "$volume"
}

has_key() { # SECRET-KEY
  for_store exec deployment/given -- curl --fail --insecure --aws-sigv4 aws:amz:us-east-1:s3 --user "user:$1" \
    --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' https://localhost:9000/backups
}
count_restarts() { for_store get pod --selector "app.kubernetes.io/instance=$1" -o jsonpath='{.items[0].status.containerStatuses[0].restartCount}'; }
is_refusing() { [[ $(for_store logs deployment/refused) = *"file system xfs without the mount option sync"* ]]; }

try_other_values() {
  local given=(--set "existingKeysSecret=given,existingTlsSecret=backups-tls" --set setupImage=localhost/no-job-may-run:1)
  for_store create secret generic given --from-literal=accessKeyId=user --from-literal=secretAccessKey=old-password
  install_store given --set size=100Mi,storageClassName=disk-ext4 "${given[@]}"
  install_store refused --set size=400Mi,storageClassName=disk-xfs "${given[@]}"
  until_ok 120 "the store to start with the given keys" has_key old-password
  for_store patch secret given --patch '{"stringData": {"secretAccessKey": "new-password"}}'
  until_ok 120 "the store to refuse XFS" is_refusing
  until_ok 240 "the store to restart with the new keys" has_key new-password
  if has_key old-password >/dev/null 2>&1; then die "the store still accepts the old keys"; fi
}

restore_from_the_claim() {
  install_store backups --set existingClaim=backups
  create_database Always
  # The new cluster waits three minutes for the former one, which leaves time for this.
  try_other_values
  for_database wait pgc/shop --for=condition=Ready --timeout=420s
  [ "$(sql 'SELECT count(*), md5(string_agg(content, $$$$ ORDER BY content)) FROM orders')" = "$CONTENT" ] || die "the restored rows differ"
  [ "$(count_restarts backups)" = 0 ] || die "the store has restarted, although its Secrets have not changed"
  log "the claim alone has restored the database: $CONTENT"
}

"$CHECKOUT/e2e/images/store/build.sh"
"$HERE/load-image.sh" "$CACHE/images/store.tar"
"$HERE/disks.sh"
install_pgherd
kubectl delete namespace $STORE $DATABASE --ignore-not-found --timeout=300s
trap finish EXIT
install_and_back_up
fill_and_free
lose_all_but_the_claim
restore_from_the_claim
