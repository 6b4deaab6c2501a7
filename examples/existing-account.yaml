# The pods run under a ServiceAccount of yours, and get a file and a variable from a Secret. Replace the values in the Secret.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: database
---
apiVersion: v1
kind: Secret
metadata:
  name: shop-keys
stringData:
  jwt: replace-this-value
---
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17
  instances: 1
  storage:
    size: 10Gi
  serviceAccount:
    name: database
  files:
  - name: keys                  # each key of the Secret is a file in /etc/pgherd/files/keys
    secretRef: {name: shop-keys}
  env:
  - name: JWT_SECRET
    secretKeyRef: {name: shop-keys, key: jwt}
