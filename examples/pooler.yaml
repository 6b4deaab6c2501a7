# PgBouncer in front of the primary, for many short connections. The Secret `shop-app` leads to its Service `shop-pooler`.
# In mode Transaction, a switchover is only a pause for clients. Read what this mode can't do in docs/pooler.md.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17
  instances: 3
  synchronous:
    mode: Required
  storage:
    size: 10Gi
  roles:
  - name: app
    secret:
      via: Pooler               # the key direct-uri still leads to the primary, for schema migrations
      extraKeys:
        DATABASE_URL: "{libpq-uri}&application_name=shop"
  pooler:
    mode: Transaction
    resetAfterTransaction: true # false is faster, but a client then inherits the session of the client before it
    instances: 2
    parameters:
      default_pool_size: 25     # server connections for each role and database, in each pooler pod
      max_client_conn: 1000
  replicaPooler:                # readers connect to the Service `shop-pooler-ro`
    mode: Transaction
