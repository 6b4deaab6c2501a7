# A cluster for production: it survives the loss of a node without losing a commit, and its backups are tested every week.
# The last step of docs/tutorial.md has the same manifest, so change both together.
# Replace the store's address and bucket, and put the store's keys into a Secret first:
#   kubectl create secret generic backup-keys --from-file=accessKeyId --from-file=secretAccessKey
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17
  instances: 3
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 2Gi}       # PostgreSQL's memory settings are computed from this
  storage:
    size: 50Gi
    autoGrow: {maxSize: 200Gi}  # the storage class must allow volume expansion
  topologySpreadConstraints:
  - maxSkew: 1                  # one instance on each node, if there are at least three nodes
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: DoNotSchedule
  relay: {}                     # no client keeps waiting for a primary whose node is lost
  networkPolicy:
    clients:
    - podSelector: {}           # only the pods of this namespace may connect
  backup:
    objectStore:
      endpoint: https://s3.example.com
      bucket: backups
      credentialsSecretRef: {name: backup-keys}
    restoreOnCreate: IfFound    # after a disaster, this manifest restores the database from the bucket
  monitoring: {}                # add `podMonitor: true` if you run the Prometheus Operator
  deletionPolicy: Forbid        # `kubectl delete` is refused until you change this
---
apiVersion: pgherd.dev/v1alpha1
kind: BackupSchedule
metadata:
  name: shop-nightly
spec:
  clusterRef: {name: shop}
  schedule: "0 3 * * *"         # in UTC, unless you set timeZone
  retention: {keepLast: 7, keepFor: 30d}
  verify: {every: 7d}           # restores the newest backup to a scratch volume and checks it
