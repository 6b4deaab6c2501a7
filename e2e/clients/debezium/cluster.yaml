apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata: {name: shop}
spec:
  instances: 2
  storage: {size: 2Gi}
  postgresql:
    parameters: {wal_level: logical}
  roles:
  - {name: app, databases: [{name: app}]}
  - {name: capture, replication: true, inRoles: [pg_read_all_data]}
