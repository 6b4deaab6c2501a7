# Argo CD treats a kind that it does not know as healthy at once. With these health checks, the next sync wave waits until the database is ready.
# Add them to Argo CD's ConfigMap with a patch, because `kubectl apply` would replace your other settings:
#   kubectl --namespace argocd patch configmap argocd-cm --patch-file health-checks.yaml
apiVersion: v1
kind: ConfigMap
metadata: {name: argocd-cm}
data:
  resource.customizations.health.pgherd.dev_PostgresCluster: &health |
    local status = obj.status or {}
    if status.observedGeneration ~= obj.metadata.generation then
      return {status = "Progressing", message = "waiting for pgherd to look at it"}
    end
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    for _, known in ipairs({{"Suspended", "Suspended"}, {"Stalled", "Degraded"}, {"Ready", "Healthy"}}) do
      local condition = conditions[known[1]]
      if condition and condition.status == "True" then
        return {status = known[2], message = condition.message}
      end
    end
    return {status = "Progressing", message = conditions.Ready and conditions.Ready.message or ""}
  resource.customizations.health.pgherd.dev_PostgresRole: *health
  resource.customizations.health.pgherd.dev_BackupSchedule: *health
