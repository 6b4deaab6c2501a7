# Everything that a first cluster with backups needs. `make demo` applies it after it has put the credentials of its
# MinIO into the Secrets `minio` and `minio-ca` of this namespace; with a store of your own write them by hand:
#   kubectl create secret generic minio --from-literal=accessKeyId=… --from-literal=secretAccessKey=…
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17
  instances: 3
  storage: {size: 2Gi}
  postgresql:
    parameters: {work_mem: 16MB}
  backup:
    objectStore:
      endpoint: https://minio.minio.svc:9000
      bucket: backups
      credentialsSecretRef: {name: minio}
      caSecretRef: {name: minio-ca}
