# A copy of the cluster in production.yaml, for staging. It is restored from the bucket, so production gets no load, and it can run in
# another namespace or another Kubernetes cluster. That namespace needs the Secret `backup-keys` too.
# The copy has no `backup` section, so it writes nothing to the store. To refresh it, delete it and apply this file again.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop-staging
spec:
  version: 17                   # the same major version as the source
  instances: 1
  storage:
    size: 50Gi
  deletionPolicy: Delete        # without this the volume stays, and the next copy would start with its old data
  bootstrap:
    recovery:
      from:
        cluster: shop
        objectStore:
          endpoint: https://s3.example.com
          bucket: backups
          prefix: production    # the source's prefix, which by default is the source's namespace
          credentialsSecretRef:
            name: backup-keys
