# A cluster that copies and follows a hosted server, on which nobody is a superuser (docs/move-from-hosted.md). It needs the Secret
# `old-server` with the keys `uri` and `ca.crt`, and the Secret `web-password` with the application's present `password`.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17                   # the source's major version, or a newer one
  instances: 3
  synchronous:
    mode: Required              # so that a failover loses no copied row
  storage:
    size: 100Gi
  roles:
  - name: web                   # the source's passwords can't be read
    passwordSecretRef:
      name: web-password
    databases:
    - name: shop                # the Secret shop-web-app leads here, once the copy has created this database
      access: Connect           # it keeps the source's grants, and gets no others
  migration:
    from:
      connectionSecretRef:
        name: old-server
    rename:
      postgresDatabase: shop    # the source has its data in the database postgres
      postgresRole: shop_owner  # and its role postgres becomes an ordinary one
    leaveOut:
      schemas: [realtime, vault]
      extensions: [pg_graphql]
    writes: Source              # Here moves the writes
