#!/usr/bin/env bash
# health.sh : asks Argo CD's own program how the health checks of examples/argocd judge objects. It needs no cluster.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

cd "$CHECKOUT"
need_argocd
OBJECT=$(mktemp)
trap 'rm -f "$OBJECT"' EXIT
passed=0 failed=0

# expect_equal WHAT EXPECTED FOUND
expect_equal() {
  if [ "$2" = "$3" ]; then
    passed=$((passed + 1))
  else
    failed=$((failed + 1))
    echo "FAILED $1: expected '$2', found '$3'" >&2
  fi
}

# expect_status HEALTH GROUP KIND STATUS
expect_status() {
  local answer
  echo "{apiVersion: $2/v1alpha1, kind: $3, metadata: {name: shop, generation: 2}, status: $4}" >"$OBJECT"
  answer=$("$ARGOCD/bin/argocd" admin settings resource-overrides health "$OBJECT" --argocd-cm-path "$HEALTH_CHECKS" --loglevel error)
  expect_equal "$3 $4" "STATUS: $1" "${answer%%$'\n'*}"
}

# expect HEALTH KIND TYPE=STATUS:REASON...
expect() {
  local conditions
  conditions=$(printf '%s\n' "${@:3}" | sed -E 's/(.*)=(.*):(.*)/{type: \1, status: "\2", reason: \3, message: why}/' | paste -sd,)
  expect_status "$1" pgherd.dev "$2" "{observedGeneration: 2, conditions: [$conditions]}"
}

# Work that is under way.
expect_status Progressing pgherd.dev Backup null
expect_status Progressing pgherd.dev PostgresCluster '{observedGeneration: 1, conditions: [{type: Ready, status: "True"}]}'
expect Progressing PostgresCluster Ready=False:NoPrimaryYet Stalled=False:AsExpected
expect Progressing BackupSchedule Ready=False:ClusterNotFound Reconciling=True:ClusterNotFound Stalled=False:ClusterNotFound
expect Progressing PostgresRole Ready=False:RoleRefused Reconciling=True:RoleRefused
expect Progressing Backup Ready=False:Running

# States that the user has asked for.
expect Healthy PostgresCluster Ready=True:Ready BackupHealthy=False:FirstBackupPending
expect Healthy PostgresCluster Ready=True:Hibernated ChangesProceed=False:RestoreWaiting
expect Healthy PostgresCluster Ready=True:Ready Suspended=True:Suspended
expect Healthy PostgresCluster Ready=False:NoPrimaryYet Suspended=True:Suspended
expect Healthy BackupSchedule Ready=True:Suspended Suspended=True:Suspended
expect Healthy PostgresRole Ready=False:Suspended
expect Healthy Backup Ready=True:Completed

# States that last until the user acts.
expect Degraded PostgresCluster Ready=False:PodRefused Stalled=True:PodRefused
expect Degraded PostgresCluster Ready=False:InvalidSpec Stalled=True:InvalidSpec Suspended=True:Suspended
expect Degraded PostgresCluster Ready=False:PrimaryUnavailable Suspended=True:Suspended
expect Degraded PostgresCluster Ready=False:ScriptFailed
expect Degraded PostgresCluster Ready=True:Ready ChangesProceed=False:RestoreRefused
expect Degraded PostgresCluster Ready=True:Ready InstancesCurrent=False:VolumeExpansionRefused
expect Degraded PostgresCluster Ready=True:Ready BackupHealthy=True:EarlierDatabase
expect Degraded PostgresCluster Ready=False:BackupsFound Stalled=True:BackupsFound
expect Progressing PostgresCluster Ready=False:WaitingForStore Stalled=False:AsExpected
expect Degraded PostgresCluster Ready=True:ArchiveRefused Archiving=False:ArchiveRefused
expect Degraded Backup Ready=False:SourceLost Stalled=True:SourceLost

# An Application whose objects don't exist yet can already be called Healthy.
expect_status Progressing argoproj.io Application null
expect_status Progressing argoproj.io Application '{health: {status: Healthy}, sync: {status: OutOfSync}}'
expect_status Healthy argoproj.io Application '{health: {status: Healthy}, sync: {status: Synced}}'
expect_status Degraded argoproj.io Application '{health: {status: Degraded}, sync: {status: OutOfSync}}'
expect_status Degraded argoproj.io Application '{health: {status: Healthy}, sync: {status: OutOfSync}, operationState: {phase: Failed}}'

# list_reasons FILE : the status words that an example treats as failures, which stand on lines of their own.
list_reasons() { sed -nE '/^ *("\w+",? ?)+$/p' "$1" | tr -d '",' | xargs; }

reasons=$(list_reasons "$HEALTH_CHECKS")
expect_equal "the reasons in examples/flux" "$reasons" "$(list_reasons examples/flux/kustomizations.yaml)"
for reason in ${reasons:?the health checks list no reasons}; do
  expect_equal "the entries for $reason in docs/status-words.md" 1 "$(grep -c "</a>\`$reason\`" docs/status-words.md)"
done

echo "health checks: $passed passed, $failed failed"
[ "$failed" = 0 ]
