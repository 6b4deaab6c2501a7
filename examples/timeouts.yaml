# Limits that keep one forgotten transaction from stopping the application. `kubectl pgherd top shop` shows the load, now and for the
# last day, and docs/slow.md explains its output.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17
  instances: 2
  resources:
    requests:
      cpu: 500m               # without a CPU limit, nothing is throttled
      memory: 1Gi
    limits:
      memory: 1Gi
  storage:
    size: 10Gi
  postgresql:
    activityHistory: Enabled  # the default; Disabled keeps no statements on the volumes
    parameters:
      idle_in_transaction_session_timeout: 5min  # ends a session that has left its transaction open
      lock_timeout: 30s                          # a statement gives up, instead of blocking those behind it
