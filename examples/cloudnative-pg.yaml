# A cluster of CloudNativePG, on which you can try `kubectl pgherd convert -f examples/cloudnative-pg.yaml`. Apply the result, and not this file.
# If CloudNativePG runs this cluster, `kubectl pgherd move-in shop` moves it with its data.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: shop
spec:
  instances: 3
  imageName: ghcr.io/cloudnative-pg/postgresql:17
  storage:
    size: 10Gi
  postgresql:
    parameters:
      pg_stat_statements.track: all
    synchronous:
      method: any
      number: 1
