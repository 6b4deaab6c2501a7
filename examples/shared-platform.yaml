# One cluster for many applications. Each application declares its own role and databases in a PostgresRole, and gets its own Secret.
# A Service of your own leads from outside Kubernetes to the primary.
# Create the Secrets `wiki-db` and `chat-db` with the key `password` first.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata: {name: platform}
spec:
  instances: 3
  storage: {size: 50Gi}
---
apiVersion: pgherd.dev/v1alpha1
kind: PostgresRole
metadata: {name: wiki}
spec:
  clusterRef: {name: platform}
  passwordSecretRef: {name: wiki-db}
  connectionLimit: 20
  databases:
  - name: wiki
    extensions: [{name: pg_trgm}, {name: unaccent}]
---
apiVersion: pgherd.dev/v1alpha1
kind: PostgresRole
metadata: {name: chat}
spec:
  clusterRef: {name: platform}
  passwordSecretRef: {name: chat-db}
  databases: [{name: chat, localeProvider: libc, locale: C}]
---
apiVersion: v1
kind: Service
metadata:
  name: platform-outside
  annotations: {example.com/hostname: db.example.com}
spec:
  type: LoadBalancer
  selector: {pgherd.dev/cluster: platform, pgherd.dev/role: primary}
  ports: [{name: postgresql, port: 5432}]
