# Backups and WAL are encrypted before they leave the pods. Create two keys first. Each age-keygen prints a public key:
#   age-keygen -o identity
#   age-keygen -o offline       # keep this file outside Kubernetes and outside the store
#   kubectl create secret generic shop-age --from-file=identity
#   kubectl create secret generic backup-keys --from-file=accessKeyId --from-file=secretAccessKey
# If you lose both keys, you lose the backups. See docs/backup.md#encryption.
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
    encryption:
      recipients:               # replace both with your own public keys
      - age18uptlqhznqxq3jpzce9cjqydk6xf7v988a4ykfw0w8ra8s5wpy6q2f3w79
      - age1d0rrkwezjxvp3ad9yk8l657a33xcqv4qrm2mpx9ua8q3pjqlsq7s6c76vh
      identitySecretRef:
        name: shop-age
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
