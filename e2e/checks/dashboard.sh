#!/usr/bin/env bash
# dashboard.sh : asks every question of the chart's dashboard and of its alerts of a real Prometheus that scrapes a real cluster. One
# that finds nothing would be an empty panel. Call it by e2e/with/cluster.sh.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"

NAMESPACE=dashboard
CHART=$HERE/../../charts/pgherd
OUT=$(mktemp -d)
k() { kubectl --namespace "$NAMESPACE" "$@"; }
# Prometheus runs on a node of the embedded Kubernetes, whose network leads to the pods.
on_node() { nsenter --net="/run/netns/${NODES[0]}" "$@"; }
ask() { on_node curl -sS --get http://127.0.0.1:19090/api/v1/query --data-urlencode "query=$1"; }
has_data() { [ "$(ask "$1" | jq '.data.result | length')" -gt 0 ]; }

stop() {
  if [ -n "${PROMETHEUS:-}" ]; then kill "$PROMETHEUS" && wait "$PROMETHEUS" || true; fi
  kubectl delete namespace "$NAMESPACE" --ignore-not-found --wait=false >/dev/null
  rm -rf "$OUT"
}

# What the PodMonitors have a Prometheus Operator write: who is scraped, and the labels cluster, namespace and pod.
write_targets() {
  k get pods -l pgherd.dev/cluster=shop -o json | jq '[.items[] | select(.status.podIP) | {targets: [.status.podIP + ":9187"],
    labels: {namespace: .metadata.namespace, pod: .metadata.name, cluster: "shop"}}]' >"$OUT/instances.json"
  kubectl --namespace pgherd-system get pods -l app.kubernetes.io/name=pgherd -o json |
    jq '[{targets: [.items[] | select(.status.podIP) | .status.podIP + ":8080"]}]' >"$OUT/operators.json"
}

start_prometheus() {
  need_unpacked prometheus prometheus
  cp "$CHART/files/alerts.yaml" "$OUT/alerts.yaml"
  cat >"$OUT/prometheus.yaml" <<C
global: {scrape_interval: 2s, evaluation_interval: 2s}
rule_files: [alerts.yaml]
scrape_configs:
- {job_name: instances, file_sd_configs: [{files: [instances.json], refresh_interval: 2s}]}
- {job_name: operator, honor_labels: true, file_sd_configs: [{files: [operators.json], refresh_interval: 2s}]}
C
  # Not by on_node: $! would be a shell's.
  nsenter --net="/run/netns/${NODES[0]}" prometheus --config.file="$OUT/prometheus.yaml" --storage.tsdb.path="$OUT/data" \
    --web.listen-address=127.0.0.1:19090 >"$OUT/prometheus.log" 2>&1 &
  PROMETHEUS=$!
  until_ok 30 "Prometheus" on_node curl -sSf http://127.0.0.1:19090/-/ready
}

is_ready() { k wait --for=condition=Ready --timeout=1s postgrescluster/shop; }
find_primary() { k get postgrescluster shop -o 'jsonpath={.status.primary}'; }
has_moved_to() { [ "$(find_primary)" = "$1" ] && is_ready; }

# The pool has one server connection, so the second client waits for the first.
crowd_pooler() {
  local first second password
  password=$(k get secret shop-app -o 'jsonpath={.data.password}' | base64 -d)
  k exec -i shop-1 -c postgres -- psql -W -h shop-pooler -U app -c 'SELECT pg_sleep(6)' app <<<"$password" >/dev/null &
  first=$!
  k exec -i shop-1 -c postgres -- psql -W -h shop-pooler -U app -c 'SELECT pg_sleep(6)' app <<<"$password" >/dev/null &
  second=$!
  wait "$first"
  wait "$second"
}

rules() { on_node curl -sS http://127.0.0.1:19090/api/v1/rules | jq -c '.data.groups[].rules[]'; }
rules_work() { [ "$(rules | jq -r .health | sort -u)" = ok ]; }

main() {
  local question firing replica count=0
  [ "$(engine)" = embedded ] || die "the dashboard is tried in the network of the embedded Kubernetes; this is another one (e2e/cluster/README.md)"
  need_root
  install_pgherd
  trap stop EXIT
  kubectl delete namespace "$NAMESPACE" --ignore-not-found >/dev/null
  kubectl create namespace "$NAMESPACE" >/dev/null
  provide_store_secrets "$NAMESPACE"
  k apply -f - >/dev/null <<'C'
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata: {name: shop, annotations: {pgherd.dev/accept-pooler-flaw: CVE-2026-145683}}
spec:
  instances: 2
  storage: {size: 1Gi}
  monitoring: {}
  pooler: {instances: 1, mode: Transaction, parameters: {default_pool_size: "1"}}
  backup:
    restoreOnCreate: Never
    objectStore: {endpoint: "https://minio.minio.svc:9000", bucket: backups, prefix: dashboard, credentialsSecretRef: {name: minio}, caSecretRef: {name: minio-ca}}
C
  until_ok 300 "the cluster shop" is_ready
  until_ok 120 "the pooler" k rollout status --timeout=1s deployment/shop-pooler
  write_targets
  start_prometheus
  k apply -f - >/dev/null <<'C'
apiVersion: pgherd.dev/v1alpha1
kind: Backup
metadata: {name: one}
spec: {clusterRef: {name: shop}}
C
  until_ok 120 "metrics of both instances" has_data 'count(pg_up == 1) == 2'
  until_ok 120 "metrics of the operator" has_data 'pgherd_cluster_ready == 1'
  until_ok 180 "the backup" k wait --for=condition=Ready --timeout=1s backup/one
  # Either instance can be the first primary.
  if [ "$(find_primary)" = shop-0 ]; then replica=shop-1; else replica=shop-0; fi
  k annotate postgrescluster shop "pgherd.dev/switchover=$replica" >/dev/null
  until_ok 120 "the switchover" has_moved_to "$replica"
  until_ok 120 "the switchover's metrics" has_data 'increase(pgherd_failovers_total[1h]) > 0'
  crowd_pooler
  for question in client_waiting_connections client_maxwait_seconds server_active_connections; do
    until_ok 30 "the pooler's $question" has_data "max_over_time(pgbouncer_pools_${question}{user=\"app\"}[5m]) >= 1"
  done

  while read -r question; do
    count=$((count + 1))
    # shellcheck disable=SC2016
    question=${question//'$namespace'/$NAMESPACE}
    # shellcheck disable=SC2016
    question=${question//'$cluster'/shop}
    # There is nothing to show of what did not happen.
    if [[ $question = *reconcile_failures* ]]; then question="$question or vector(0)"; fi
    until_ok 90 "an answer to $question" has_data "$question"
  done < <(jq -r '.. | objects | select(.expr?) | .expr' "$CHART/files/dashboard.json")
  until_ok 60 "all alerts to be evaluated: $(rules | jq -c '{name, lastError}')" rules_work
  firing=$(rules | jq -r 'select(.state == "firing") | .name')
  [ -z "$firing" ] || die "nothing is wrong, and these alerts fire: $firing"
  echo "all $count questions of the dashboard find something, and no alert fires"
}

main
