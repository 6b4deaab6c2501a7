# A copy of the cluster in production.yaml from right before a table was dropped. It deletes itself after four hours.
# `kubectl pgherd look` makes such a copy for you. To do it by hand, take an id from `kubectl pgherd look shop --dropped` or from
# `pgherd list-losses`, and put its two parts into `timeline` and `target.lsn`. The id here is 1:0/E02858.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop-before
spec:
  version: 17                   # the same major version as the source
  instances: 1
  storage:
    size: 50Gi
  deletionPolicy: Delete        # keepFor needs this
  bootstrap:
    recovery:
      keepFor: 4h               # from 10m to 24h, counted from the end of the recovery
      timeline: 1
      target:
        lsn: 0/E02858
      from:
        cluster: shop
        objectStore:
          endpoint: https://s3.example.com
          bucket: backups
          prefix: production    # the source's prefix, which by default is the source's namespace
          credentialsSecretRef:
            name: backup-keys
