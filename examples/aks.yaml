# Azure Kubernetes Service: backups to Blob Storage through workload identity instead of keys.
# Replace the account, the container and the two IDs. The identity needs a federated credential for the ServiceAccount `database`,
# as docs/object-stores.md#workload-identity-on-azure describes. This file has not been run on Azure.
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
      endpoint: https://shopbackups.blob.core.windows.net
      bucket: backups
      azure:
        account: shopbackups
        clientId: 11111111-0000-0000-0000-000000000000
        tenantId: 22222222-0000-0000-0000-000000000000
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
