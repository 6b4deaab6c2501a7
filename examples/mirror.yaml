# Backups in MinIO for a week, and a copy on Azure for 90 days.
# Replace both stores. Create the Secret `minio` with accessKeyId and secretAccessKey, and the Secret `azure` with accountKey.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17
  instances: 3
  storage: {size: 10Gi}
  synchronous: {mode: Required}
  backup:
    objectStore:
      endpoint: https://minio.example.com
      bucket: backups
      credentialsSecretRef: {name: minio}
    mirror:
      objectStore:
        endpoint: https://shopbackups.blob.core.windows.net
        bucket: offsite
        azure: {account: shopbackups}
        credentialsSecretRef: {name: azure}
      every: 15m
      retention: {keepFor: 90d}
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
    keepFor: 7d
