apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata: {name: shop}
spec:
  instances: 3
  storage: {size: 1Gi}
  relay: {}
  # Clients that listen need this mode. After the loss of a node, one pod serves all of them.
  pooler: {mode: Session, parameters: {default_pool_size: 40}}
  roles:
  - {name: app, databases: [{name: app}]}
  - {name: pooled, databases: [{name: app, access: Connect}], secret: {via: Pooler}}
