#!/usr/bin/env bash
# apply.sh : applies the definitions to the cluster of KUBECONFIG by plain `kubectl apply`, then asks its API server about
# each fixture. Nothing is left but the definitions. A fixture of two documents is an update: the first must exist.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

NAMESPACE=pgherd-crds-test
OUT=$(mktemp -d)
kubectl create namespace $NAMESPACE --dry-run=client -o yaml | kubectl apply -f - >/dev/null
trap 'rm -rf "$OUT"; kubectl delete namespace $NAMESPACE --timeout=2m >/dev/null' EXIT
passed=0 failed=0

kubectl apply -f . 2>&1 | tee "$OUT/applied"
# kubectl itself warns of definitions that Helm has installed, because they lack its annotation.
if grep -i warning "$OUT/applied" | grep -v last-applied-configuration; then
  echo "error: the API server warns of the definitions" >&2
  exit 1
fi
# Unlike `apply`, `wait` goes into subfolders unless told not to. Its warnings (of watches that it ended itself) are of
# use only when it fails.
kubectl wait --for=condition=Established --timeout=30s -R=false -f . >"$OUT/wait" 2>&1 || {
  cat "$OUT/wait" >&2
  exit 1
}

k() { kubectl --namespace $NAMESPACE "$@"; }

# Splits a fixture into old.yaml (empty without one) and new.yaml.
split() {
  : >"$OUT/old.yaml"
  if grep -qx -- --- "$1"; then
    sed '/^---$/,$d' "$1" >"$OUT/old.yaml"
    sed '1,/^---$/d' "$1" >"$OUT/new.yaml"
  else
    cp "$1" "$OUT/new.yaml"
  fi
}

dry_run() { k apply --dry-run=server -f "$OUT/new.yaml" >"$OUT/answer" 2>&1; }

set_finalizers() { k patch -f "$OUT/old.yaml" --type=merge -p "{\"metadata\": {\"finalizers\": $1}}" >/dev/null; }

# Asks while the old object has the fixture's status. An operator would overwrite that status, but it leaves alone what is being
# deleted. A reconcile that is under way can still write, so an answer counts only if the object has not changed meanwhile.
dry_run_with_status() {
  local rc version
  for _ in 1 2 3; do
    rc=0
    version=$(k replace --subresource=status -f "$OUT/old.yaml" -o jsonpath='{.metadata.resourceVersion}') || continue
    dry_run || rc=1
    if [ "$version" = "$(k get -f "$OUT/old.yaml" -o jsonpath='{.metadata.resourceVersion}')" ]; then return $rc; fi
  done
  echo "the status of the old object could not be set" >"$OUT/answer"
  return 1
}

# ask FIXTURE : what the API server says of it is in answer; false if it rejects it.
ask() {
  local rc=0
  split "$1"
  if [ -s "$OUT/old.yaml" ]; then k apply -f "$OUT/old.yaml" >/dev/null; fi
  if grep -q ^status: "$OUT/old.yaml"; then
    set_finalizers '["pgherd.dev/fixture"]'
    k delete --wait=false -f "$OUT/old.yaml" >/dev/null
    dry_run_with_status || rc=1
    set_finalizers null
  else
    dry_run || rc=1
  fi
  if [ -s "$OUT/old.yaml" ]; then k delete --ignore-not-found -f "$OUT/old.yaml" >/dev/null; fi
  return $rc
}

verdict() { # OK FIXTURE
  if [ "$1" = yes ]; then
    passed=$((passed + 1))
  else
    failed=$((failed + 1))
    printf 'FAILED %s\n%s\n' "$2" "$(cat "$OUT/answer")" >&2
  fi
}

for fixture in tests/fixtures/accept/*.yaml; do
  if ask "$fixture"; then verdict yes "$fixture"; else verdict no "$fixture"; fi
done
for fixture in tests/fixtures/reject/*.yaml; do
  expected=$(sed -n '1s/^# expect: //p' "$fixture")
  if ask "$fixture"; then
    verdict no "$fixture (accepted)"
  elif grep -qF -- "$expected" "$OUT/answer"; then
    verdict yes "$fixture"
  else
    verdict no "$fixture (expected: $expected)"
  fi
done

# What was applied is what is kept: no default was filled in.
k apply -f tests/fixtures/accept/minimal.yaml >/dev/null
kept=$(k get -f tests/fixtures/accept/minimal.yaml -o jsonpath='{.spec}')
k delete -f tests/fixtures/accept/minimal.yaml >/dev/null
[ "$kept" = '{"instances":3,"storage":{"size":"10Gi"},"suspend":true}' ] || {
  failed=$((failed + 1))
  echo "FAILED: the API server changed the spec: $kept" >&2
}

echo "rules: $passed passed, $failed failed"
[ "$failed" = 0 ]
