# The standby of the cluster in south.yaml.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: north
spec:
  version: 17
  instances: 1
  storage: {size: 1Gi}
  backup:
    objectStore:
      endpoint: https://minio.minio.svc:9000
      bucket: backups
      prefix: drill/2
      credentialsSecretRef: {name: minio}
      caSecretRef: {name: minio-ca}
  bootstrap:
    recovery:
      from:
        cluster: south
        objectStore:
          endpoint: https://minio.minio.svc:9000
          bucket: backups
          prefix: drill/1
          credentialsSecretRef: {name: minio}
          caSecretRef: {name: minio-ca}
      target:
        standby: {}
