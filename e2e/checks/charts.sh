#!/usr/bin/env bash
# charts.sh : lints the charts, renders them in their modes, and asks the API server of KUBECONFIG about every object (as
# a dry run; nothing is made).
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

helm lint --strict --quiet charts/pgherd charts/postgres-cluster
e2e/checks/chart-values.sh
e2e/checks/store-values.sh

OUT=$(mktemp -d)
trap 'rm -rf "$OUT"' EXIT
store=cluster.backup.objectStore
helm template pgherd charts/pgherd --namespace default >"$OUT/all.yaml"
helm template pgherd charts/pgherd --namespace default --set 'watch.namespaces={default}' --set crds.enabled=false \
  --set commonAnnotations.team=db --set podLabels.team=db --set serviceAccount.annotations.role=x >"$OUT/scoped.yaml"
if grep -q '^kind: ClusterRoleBinding' "$OUT/scoped.yaml"; then
  echo "error: with watch.namespaces the operator must have no rights in the whole cluster" >&2
  exit 1
fi
[ "$(grep -c 'helm.sh/resource-policy: keep' "$OUT/all.yaml")" = "$(find crds -maxdepth 1 -name '*.yaml' | wc -l)" ] || {
  echo "error: all definitions must outlive the release" >&2
  exit 1
}
# How many lines of the rights match, with this value of the chart.
rights() { # COUNT VALUE PATTERN
  local text found
  text=$(helm template pgherd charts/pgherd --show-only templates/rbac.yaml --set "$2")
  found=$(grep -v '^ *#' <<<"$text" | grep -cE -- "$3" || true)
  [ "$found" = "$1" ] || {
    echo "error: with $2 the rights have $3 $found times instead of $1" >&2
    exit 1
  }
}
rights 2 rbac.aggregateClusterRoles=true 'postgresroles, backupschedules, backups]'
rights 0 rbac.ownerReferencesEnforced=false /finalizers
rights 0 rbac.ownerReferencesEnforced=false 'get, create, patch, update, delete'
rights 1 rbac.ownerReferencesEnforced=true 'get, create, patch, update, delete'
rights 1 rbac.inPlaceUpgrades=true pods/ephemeralcontainers
rights 0 rbac.inPlaceUpgrades=false pods/ephemeralcontainers
helm template pgherd charts/pgherd --namespace default --set openshift=true --set crds.enabled=false >"$OUT/openshift.yaml"
if grep -q 'runAsUser' "$OUT/openshift.yaml" || ! grep -q -- '--assigned-ids' "$OUT/openshift.yaml"; then
  echo "error: with openshift=true no pod may name its user" >&2
  exit 1
fi
helm template pgherd charts/pgherd --namespace default --set crds.enabled=false --set monitoring.podMonitorEnabled=true \
  --set monitoring.alertsEnabled=true --set monitoring.dashboardEnabled=true --set monitoring.labels.release=x >"$OUT/monitoring.txt"
for text in '^kind: PodMonitor' '^kind: PrometheusRule' '^    release: x' '^        - alert: PostgresDown' '^    grafana_dashboard: "1"' \
  '^      "title": "PostgreSQL by pgherd"'; do
  grep -q -- "$text" "$OUT/monitoring.txt" || {
    echo "error: the charts' monitoring lacks $text" >&2
    exit 1
  }
done
kubectl apply -f crds/ >/dev/null
helm template shop charts/postgres-cluster --namespace default --set-string $store.endpoint=https://minio.minio.svc:9000 \
  --set $store.bucket=backups --set $store.credentialsSecretRef.name=minio \
  --set 'schedules.nightly.schedule=0 3 * * *' >"$OUT/cluster.yaml"
helm template one charts/postgres-cluster --namespace default --set cluster.instances=1 >"$OUT/one.yaml"
helm template backups charts/pgherd-store --namespace default --values examples/store/values.yaml --set monitoring.alertsEnabled=false >"$OUT/store.yaml"
helm template backups charts/pgherd-store --namespace default --set existingClaim=old,existingKeysSecret=keys,existingTlsSecret=tls \
  --set openshift=true >"$OUT/store-existing.yaml"
for file in "$OUT"/*.yaml; do
  kubectl apply --dry-run=server -f "$file" >/dev/null
  echo "$(basename "$file"): $(grep -c '^kind:' "$file") objects accepted"
done
if helm template pgherd charts/pgherd --set images.tag=x >/dev/null 2>&1; then
  echo "error: values.schema.json must refuse a misspelt value" >&2
  exit 1
fi
