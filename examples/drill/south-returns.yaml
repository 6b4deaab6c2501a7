# The former source returns as the standby of north. Its own prefix is a new one.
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
      prefix: drill/3
      credentialsSecretRef: {name: minio}
      caSecretRef: {name: minio-ca}
  bootstrap:
    recovery:
      from:
        cluster: north
        objectStore:
          endpoint: https://minio.minio.svc:9000
          bucket: backups
          prefix: drill/2
          credentialsSecretRef: {name: minio}
          caSecretRef: {name: minio-ca}
      target:
        standby: {}
