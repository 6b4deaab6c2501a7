# Argo CD treats a kind that it does not know as healthy at once. With these health checks, the next sync wave waits until the database is ready.
# Add them to Argo CD's ConfigMap with a patch, because `kubectl apply` would replace your other settings:
#   kubectl --namespace argocd patch configmap argocd-cm --patch-file health-checks.yaml
apiVersion: v1
kind: ConfigMap
metadata: {name: argocd-cm}
data:
  resource.customizations.health.pgherd.dev_PostgresCluster: &health |
    -- A cluster with one of these reasons needs you, even if it is not Stalled. docs/status-words.md explains them.
    local failures = {
      "RestoreRefused", "RestoreRolledBack", "UpgradeRefused", "UpgradeFailed", "RollbackRefused", "MigrationRefused",
      "VolumeExpansionRefused", "VolumesLarger", "ParametersRefused", "SizeTooSmall", "LoadBalancerKept", "PoolModeRefused",
      "ScriptFailed", "RoleSecretMissing", "FailoverBlocked", "EarlierDatabase", "ArchiveRefused"
    }
    local status = obj.status or {}
    if status.observedGeneration ~= obj.metadata.generation then
      return {status = "Progressing", message = "waiting for pgherd to look at it"}
    end

    local byType, byReason = {}, {}
    for _, condition in ipairs(status.conditions or {}) do
      byType[condition.type] = condition
      byReason[condition.reason] = condition
    end
    local function report(health, condition)
      return {status = health, message = condition.reason .. ": " .. (condition.message or "")}
    end

    if byType.Stalled and byType.Stalled.status == "True" then
      return report("Degraded", byType.Stalled)
    end
    for _, reason in ipairs(failures) do
      if byReason[reason] then
        return report("Degraded", byReason[reason])
      end
    end
    -- A sync waits for an object whose health is Suspended or Progressing, so the commit that ends the suspension would never be applied.
    if byReason.Suspended then
      local outage = byReason.PrimaryUnavailable
      return report(outage and "Degraded" or "Healthy", outage or byReason.Suspended)
    end
    local ready = byType.Ready or {reason = "Pending"}
    return report(ready.status == "True" and "Healthy" or "Progressing", ready)
  resource.customizations.health.pgherd.dev_PostgresRole: *health
  resource.customizations.health.pgherd.dev_BackupSchedule: *health
  resource.customizations.health.pgherd.dev_Backup: *health
  # This makes the waves of a parent Application wait for its children, as applications.yaml needs.
  # It applies to all of your Applications, so remove it if you have a check of your own, or if some children stay OutOfSync on purpose.
  resource.customizations.health.argoproj.io_Application: |
    local status = obj.status or {}
    local health, sync, operation = status.health or {}, status.sync or {}, status.operationState or {}
    if health.status == "Healthy" and sync.status == "Synced" then
      return {status = "Healthy"}
    end
    if health.status == "Degraded" or operation.phase == "Failed" or operation.phase == "Error" then
      return {status = "Degraded", message = operation.message}
    end
    return {status = "Progressing", message = operation.message}
