#!/usr/bin/env bash
# chart-values.sh : the chart postgres-cluster refuses mistakes that Helm 3 would turn into a weaker cluster, and accepts valid values.
# In the chart pgherd, an empty key gives the default. It needs only Helm.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

STORE='objectStore: {endpoint: "https://s3.example.com", bucket: backups}'
FAILURES=0

render() { helm template shop charts/postgres-cluster --values - <<<"$1" 2>&1; }

fail() {
  echo "error: $*" >&2
  FAILURES=$((FAILURES + 1))
}

# refuses FIELD VALUES : the schema refuses the values, and its error names the field.
refuses() {
  local said
  if said=$(render "$2") || [[ $said != *schema*"$1"* ]]; then fail "the chart's schema must refuse $1 in $2"; fi
}

accepts() {
  local said
  said=$(render "$1") || fail "the chart must accept $1: $said"
}

refuses namespaceSelector 'cluster: {networkPolicy: {clients: [{namespaceSelector: {name: reports}}]}}'
refuses matchLabels 'cluster: {networkPolicy: {clients: [{namespaceSelector: {matchLabels: null}}]}}'
refuses clients 'cluster: {networkPolicy: {clients: null}}'
refuses metricsClients 'cluster: {networkPolicy: {metricsClients: null}}'
refuses restoreOnCreate "cluster: {backup: {$STORE}, restoreOnCreate: IfFound}"
refuses keepfor "{cluster: {backup: {$STORE}}, schedules: {nightly: {schedule: '@daily', retention: {keepfor: 30d}}}}"

accepts 'cluster: {networkPolicy: {clients: [{namespaceSelector: {}}], metricsClients: []}}'
accepts 'cluster: {version: null, synchronous: null, backup: null, networkPolicy: null, nodeSelector: {disk: null}}'
accepts 'cluster: {postgresql: {parameters: {work_mem: 16MB, max_connections: 200, jit: false, random_page_cost: 1.1}}}'
accepts 'cluster: {resources: {requests: {cpu: 1, memory: 2Gi}}}'
accepts "{cluster: {backup: {$STORE}}, schedules: {nightly: {schedule: '@daily', retention: {keepFor: 30d}}}}"

render_operator() { helm template pgherd charts/pgherd --values - <<<"$1" 2>&1; }

DEFAULT=$(render_operator '{}')
# Each key of the first two levels, as "key:" or "key: {inner: }". An empty key removes resources, and turns a switch off.
while read -r values; do
  [ "$(render_operator "$values")" = "$DEFAULT" ] || fail "the values \"$values\" must render as the defaults do"
done < <(awk -F: '/^[a-zA-Z]+:/ {key = $1; if (key != "resources") print key ":"}
  /^  [a-zA-Z]+:/ && key != "resources" && $2 != " true" {print key ": {" $1 ": }"}' charts/pgherd/values.yaml)
[[ $(render_operator 'resources: {limits: }') != *'memory: 1Gi'* ]] || fail "an empty resources.limits must remove the limit"
[[ $(render_operator 'resources:') != *'memory: 64Mi'* ]] || fail "an empty resources must remove the requests too"
[ "$(render_operator 'rbac: {create: }')" = "$(render_operator 'rbac: {create: false}')" ] || fail "an empty switch must be off"
[ "$(grep -cE '^ +(liveness|readiness)Probe:$' <<<"$DEFAULT")" = "$(grep -cE '^ +timeoutSeconds: ([5-9]|[0-9]{2})$' <<<"$DEFAULT")" ] ||
  fail "each probe of the operator needs a timeout of five seconds or more"

[ "$FAILURES" = 0 ]
