# The smallest cluster: one instance of PostgreSQL 17 with the database `app`. It has no failover and no backups, so use it for development.
# Applications find their connection string in the Secret `shop-app`.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  instances: 1
  storage:
    size: 1Gi
