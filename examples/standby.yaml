# A standby of the cluster in production.yaml, for a second Kubernetes cluster in another region. It streams from the source, falls back to
# the source's archive, serves reads, and can take over. The source needs the same `roles` and `outsideReplica`, and a Service that this
# region can reach. The namespace needs these Secrets:
#   backup-keys, which may be read-only keys here, and north-keys;
#   standby-login, with the same key `password` as in the source's namespace;
#   south, whose key `uri` is postgresql://standby:PASSWORD@shop.south.example.com?sslmode=require
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17                   # the same major version as the source
  instances: 3
  roles:
  - {name: standby, replication: true, passwordSecretRef: {name: standby-login}}
  outsideReplica:               # after a regional switchover, the former source streams from this cluster
    role: standby
  resources:
    requests:
      cpu: "1"
      memory: 2Gi
    limits:
      memory: 2Gi
  storage:
    size: 100Gi                 # twice the source's data, so that a new copy fits beside the old one
  bootstrap:
    recovery:
      from:
        cluster: shop
        connectionSecretRef:    # without it, the standby follows only the archive
          name: south
        objectStore:
          endpoint: https://s3.example.com
          bucket: backups
          prefix: production    # the source's prefix, which by default is the source's namespace
          credentialsSecretRef:
            name: backup-keys
      target:
        standby: {}
  backup:                       # the standby's own archive, which stays empty until the promotion
    objectStore:
      endpoint: https://s3.north.example.com
      bucket: backups-north
      credentialsSecretRef:
        name: north-keys
---
# A standby leaves this schedule's runs out until it is promoted.
apiVersion: pgherd.dev/v1alpha1
kind: BackupSchedule
metadata:
  name: shop-nightly
spec:
  clusterRef:
    name: shop
  schedule: "0 3 * * *"
  retention:
    keepLast: 7
    keepFor: 30d
