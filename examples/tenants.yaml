# One cluster for applications that each have a namespace of their own. Create the namespaces first:
#   kubectl create namespace databases; kubectl create namespace wiki
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shared
  namespace: databases
spec:
  instances: 1
  storage:
    size: 1Gi
  roleNamespaces: [wiki, chat]
---
# The wiki's team applies this. It gets the Secret `shared-wiki-app` in its own namespace.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresRole
metadata:
  name: wiki
  namespace: wiki
spec:
  clusterRef: {name: shared, namespace: databases}
  databases:
  - name: wiki
