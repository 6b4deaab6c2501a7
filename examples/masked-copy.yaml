# A copy of the cluster in production.yaml, in which personal data is masked before any client can connect. If the script fails, the copy
# stays closed. Replace the store, and write the script for your own tables. It runs as the owner of the database.
# See docs/scripts.md for tables of other owners, and for what masking does not protect.
apiVersion: v1
kind: ConfigMap
metadata:
  name: masking
data:
  mask.sql: |
    UPDATE customers SET email = 'customer-' || id || '@example.com', phone = NULL;
---
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop-masked
spec:
  version: 17
  instances: 1
  storage:
    size: 10Gi
  deletionPolicy: Delete
  bootstrap:
    recovery:
      from:
        cluster: shop
        objectStore:
          endpoint: https://s3.example.com
          bucket: backups
          prefix: production
          credentialsSecretRef:
            name: backup-keys
  scripts:
  - name: mask
    run: EachCopy
    database: app
    configMapKeyRef: {name: masking, key: mask.sql}
