# A cluster for a platform whose admission policies demand labels, requests, limits and a range of users, and whose node upgrades refuse a
# budget that allows no eviction. Replace the values, and then run: kubectl pgherd check -f examples/with-policies.yaml
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17
  instances: 3
  synchronous: {mode: Required}
  inheritedMetadata:
    labels: {team: shop}
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 1Gi}
  runAs: {user: 20000, group: 20000}    # can't be changed later
  disruptionBudget: Replicas            # evicting the primary causes a failover
  storage:
    size: 10Gi
    labels: {data-class: confidential}
