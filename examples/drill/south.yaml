# The source at the beginning of the drill in docs/standby.md. It needs the demo's MinIO, and the Secrets `minio` and `minio-ca`.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: south
spec:
  version: 17
  instances: 1
  storage: {size: 1Gi}
  backup:
    objectStore:
      endpoint: https://minio.minio.svc:9000
      bucket: backups
      prefix: drill/1
      credentialsSecretRef: {name: minio}
      caSecretRef: {name: minio-ca}
