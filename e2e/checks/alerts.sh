#!/usr/bin/env bash
# alerts.sh : checks the chart's alerts and dashboard: the alerts by promtool, and that every metric that either of them asks for is one
# that pgherd has.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"
cd "$HERE/../.."

OUT=$(mktemp -d)
trap 'rm -rf "$OUT"' EXIT

need_unpacked promtool prometheus
cp charts/pgherd/files/alerts.yaml "$OUT/alerts.rules.yaml"
cp e2e/checks/alerts.yaml "$OUT/test.yaml"
promtool check rules "$OUT/alerts.rules.yaml"
promtool test rules "$OUT/test.yaml"

files=(charts/pgherd/files/alerts.yaml charts/pgherd/files/dashboard.json)
grep -ohE '"[^"]*(expr|query)": *"([^"\\]|\\.)*"|^ +(expr:|\(|/|sum|max|increase|and|pg).*' "${files[@]}" |
  grep -oE '\bpg(herd|bouncer)?_[a-z0-9_]+' | sort -u >"$OUT/asked"
known() { grep -rqE "\"$1\"" operator/agent/src/{observe/metrics,features/pooler} operator/controllers/src/telemetry; }
while read -r name; do
  # What counters and histograms have at the end is added when they are shown.
  short=${name%_total} && short=${short%_bucket} && short=${short%_sum} && short=${short%_count}
  known "$name" || known "$short" || known "${short%_seconds}" || {
    echo "error: the alerts or the dashboard ask for $name, which pgherd does not have" >&2
    exit 1
  }
done <"$OUT/asked"
echo "$(wc -l <"$OUT/asked") metrics are asked for, and all are there"
