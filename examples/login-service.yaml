# A login service whose password comes from a vault. The vault writes the Secret `login-db` and changes it every day, and pgherd follows.
# Text is sorted by German rules through ICU, which needs no locale in the image. Backups go to a store without TLS, which `allowHttp` permits.
# Create the Secret `nas` with that store's keys first.
apiVersion: v1
kind: Secret
metadata: {name: login-db}
type: kubernetes.io/basic-auth
stringData: {username: login, password: "first=one,two:three%"}
---
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata: {name: login}
spec:
  instances: 3
  storage: {size: 5Gi}
  bootstrap: {initdb: {localeProvider: icu, locale: de-DE}}
  roles:
  - {name: login, passwordSecretRef: {name: login-db}, databases: [{name: login}]}
  backup:
    objectStore:
      endpoint: http://nas.example.lan:9000
      allowHttp: true
      bucket: backups
      prefix: home
      credentialsSecretRef: {name: nas, accessKeyIdKey: ACCESS_KEY_ID, secretAccessKeyKey: ACCESS_SECRET_KEY}
---
apiVersion: pgherd.dev/v1alpha1
kind: BackupSchedule
metadata: {name: login}
spec:
  clusterRef: {name: login}
  schedule: "0 3 * * *"
  retention: {keepFor: 14d}
---
# A manual backup. Retention never deletes it.
apiVersion: pgherd.dev/v1alpha1
kind: Backup
metadata: {name: login-first}
spec: {clusterRef: {name: login}}
