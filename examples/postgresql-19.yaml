# PostgreSQL 19. pgherd was tested only with its release candidate.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 19
  instances: 3
  synchronous:
    mode: Required
  storage:
    size: 10Gi
