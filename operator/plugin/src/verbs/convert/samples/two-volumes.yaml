apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: ledger}
spec:
  imageName: postgres:17
  enableSuperuserAccess: true
  superuserSecret: {name: ledger-admin}
  enablePDB: false
  failoverDelay: 30
  primaryUpdateStrategy: supervised
  env: [{name: TZ, value: Europe/Berlin}]
  storage: {pvcTemplate: {resources: {requests: {storage: 1Gi}}}}
  walStorage: {size: 1Gi}
  bootstrap: {initdb: {localeProvider: icu, icuLocale: de-DE}}
  backup:
    barmanObjectStore:
      destinationPath: s3://backups/converted
      endpointURL: https://minio.minio.svc:9000
      endpointCA: {name: minio-ca, key: ca.crt}
      s3Credentials:
        accessKeyId: {name: minio, key: accessKeyId}
        secretAccessKey: {name: minio, key: secretAccessKey}
