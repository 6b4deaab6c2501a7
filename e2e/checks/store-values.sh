#!/usr/bin/env bash
# store-values.sh : the chart pgherd-store refuses wrong values, renders the same objects each time, and its alerts fire when they should.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"
cd "$CHECKOUT"

OUT=$(mktemp -d)
trap 'rm -rf "$OUT"' EXIT
render() { helm template "${RELEASE:-backups}" charts/pgherd-store --namespace store --kube-version 1.33.0 "$@" 2>&1; }

refused() { # WORDS VALUES
  local said
  if said=$(render --set "$2"); then die "the chart pgherd-store accepts $2"; fi
  [[ $said = *"$1"* ]] || die "$2: expected \"$1\", found \"$said\""
}

has_lines() { # COUNT PATTERN VALUES
  local text found
  text=$(render --set "$3")
  found=$(grep -cE -- "$2" <<<"$text" || true)
  [ "$found" = "$1" ] || die "with $3, the chart pgherd-store has $2 $found times instead of $1"
}

helm lint --strict --quiet charts/pgherd-store --values examples/store/values.yaml
refused "the store needs a volume" bucket=backups
refused "no effect on an existingClaim" existingClaim=old,size=1Gi
refused "no effect on an existingClaim" existingClaim=old,storageClassName=fast
refused size size=200
refused size size=200GB
refused bucket size=1Gi,bucket=../etc
refused storageClass size=1Gi,storageClass=fast
RELEASE=my.backups refused "the name of a Service" size=1Gi

# Argo CD renders the chart at each sync, so a random value would replace the keys.
[ "$(render --set size=1Gi)" = "$(render --set size=1Gi)" ] || die "the chart pgherd-store renders other objects each time"
has_lines 0 '^kind: Secret' size=1Gi
has_lines 2 'resource-policy: keep|sync-options: Prune=false,Delete=false' size=1Gi
has_lines 0 '^kind: PersistentVolumeClaim' existingClaim=old
has_lines 0 '^kind: (Job|Role|ServiceAccount)' size=1Gi,existingKeysSecret=keys,existingTlsSecret=tls
has_lines 1 'KEYS_SECRET, value: ""' size=1Gi,existingKeysSecret=keys
has_lines 1 'TLS_SECRET, value: ""' size=1Gi,existingTlsSecret=tls
has_lines 2 runAsUser size=1Gi
has_lines 0 'runAsUser|fsGroup:' size=1Gi,openshift=true

need_unpacked promtool prometheus
render --values examples/store/values.yaml --show-only templates/prometheusrule.yaml | sed '1,/^spec:/d' >"$OUT/rules.yaml"
cp e2e/checks/store-alerts.yaml "$OUT/test.yaml"
promtool test rules "$OUT/test.yaml"
