# One instance for reports that people write by hand. Because it has a memory limit, a query that would exceed that limit is
# ended, and the other sessions go on. The metric pgherd_memory_guard_interventions_total counts such queries.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  instances: 1
  storage:
    size: 1Gi
  resources:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {memory: 512Mi}
  monitoring: {}
  postgresql:
    # This is the default. With Disabled, the kernel kills PostgreSQL at the limit.
    memoryGuard: Enabled
    # This is the default too. After a restart, the instance reads the pages that were in use before.
    cacheWarming: Enabled
    # A query of several lines stays one line in the log.
    logFormat: JSON
    parameters:
      work_mem: 32MB
