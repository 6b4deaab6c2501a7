# A backup every night, and a pg_dump file of it every week. `kubectl pgherd dumps shop` lists and downloads the files.
# Replace the store's address and bucket, and put the store's keys into a Secret first:
#   kubectl create secret generic backup-keys --from-file=accessKeyId --from-file=secretAccessKey
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17
  instances: 1
  storage:
    size: 1Gi
  backup:
    objectStore:
      endpoint: https://s3.example.com
      bucket: backups
      credentialsSecretRef:
        name: backup-keys
---
apiVersion: pgherd.dev/v1alpha1
kind: BackupSchedule
metadata:
  name: shop-nightly
spec:
  clusterRef:
    name: shop
  schedule: "0 3 * * *"
  retention:
    keepFor: 30d
  dump:
    every: 7d
    databases: [app]
    keepLast: 52                # the dumps reach back a year, and the backups a month
