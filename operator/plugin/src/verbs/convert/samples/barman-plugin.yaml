apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: shop}
spec:
  instances: 2
  imageName: postgres:17
  storage: {size: 1Gi}
  affinity: {podAntiAffinityType: required}
  bootstrap:
    initdb:
      database: shop
      postInitApplicationSQL: ["CREATE TABLE orders (id int) -- one row", "INSERT INTO orders VALUES (1)"]
  managed:
    roles: [{name: staff, ensure: present, inRoles: [pg_monitor]}]
  postgresql:
    synchronous: {method: any, number: 1}
    parameters: {pg_stat_statements.track: all}
    pg_hba: ["hostnossl all all all reject", "host shop +staff 10.0.0.0/8 reject # no staff"]
  plugins: [{name: barman-cloud.cloudnative-pg.io, isWALArchiver: true, parameters: {barmanObjectName: minio}}]
---
apiVersion: barmancloud.cnpg.io/v1
kind: ObjectStore
metadata: {name: minio}
spec:
  retentionPolicy: 2m
  configuration:
    destinationPath: s3://backups/converted/
    endpointURL: https://minio.minio.svc:9000
    endpointCA: {name: minio-ca, key: ca.crt}
    s3Credentials:
      accessKeyId: {name: minio, key: accessKeyId}
      secretAccessKey: {name: minio, key: secretAccessKey}
    wal: {compression: gzip}
---
apiVersion: postgresql.cnpg.io/v1
kind: ScheduledBackup
metadata: {name: nightly}
spec: {cluster: {name: shop}, schedule: "0 30 2 * * *", immediate: true, method: plugin}
---
apiVersion: postgresql.cnpg.io/v1
kind: Pooler
metadata: {name: shop-pool}
spec: {cluster: {name: shop}, type: rw, pgbouncer: {poolMode: transaction, parameters: {default_pool_size: "10"}}}
---
apiVersion: postgresql.cnpg.io/v1
kind: Database
metadata: {name: reports}
spec: {cluster: {name: shop}, name: reports, owner: shop, extensions: [{name: citext}], schemas: [{name: daily, owner: shop}]}
