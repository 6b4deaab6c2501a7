# The first sync wave: a cluster, its backups, and a role for the application.
# Replace the store's address and bucket, and put the store's keys into the Secret backup-keys.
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
---
apiVersion: pgherd.dev/v1alpha1
kind: PostgresRole
metadata:
  name: web
spec:
  clusterRef:
    name: shop
  databases:
  - name: web
