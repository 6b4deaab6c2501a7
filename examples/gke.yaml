# Google Kubernetes Engine: backups to Cloud Storage through Workload Identity instead of keys.
# Replace the bucket, and give the ServiceAccount `database` the role roles/storage.objectUser on it. This file has not been run on Google.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: database
---
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17
  instances: 3
  storage: {size: 10Gi}
  synchronous: {mode: Required}
  serviceAccount:
    name: database
  backup:
    objectStore:
      endpoint: https://storage.googleapis.com
      bucket: shop-backups
      google: {}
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
