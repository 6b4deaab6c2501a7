# Change data capture, as with Debezium: the role `capture` reads the WAL and all tables, and is not a superuser.
# From PostgreSQL 17.10 and 18.4, a slot that is created with `failover = true` survives a change of the primary.
# docs/postgresql.md has Debezium's configuration.
# Create the Secret `capture` with the key `password` first.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata: {name: orders}
spec:
  instances: 3
  storage: {size: 40Gi}
  postgresql:
    parameters: {wal_level: logical, max_slot_wal_keep_size: 10GB}
  roles:
  - {name: orders, databases: [{name: orders}]}
  - name: capture
    passwordSecretRef: {name: capture}
    replication: true
    inRoles: [pg_read_all_data]
    databases: [{name: orders, access: Connect}]
