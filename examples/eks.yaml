# Amazon EKS: volumes on EBS, one instance in each zone, and backups to S3 through an IAM role instead of keys.
# You need the EBS CSI driver and a bucket. The role must trust the ServiceAccount `database` of your namespace, which restored copies
# use too, and have the policy in docs/object-stores.md#permissions. This file has not been run on EKS.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: database
  annotations:
    eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/shop-backups
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: postgres-gp3
provisioner: ebs.csi.aws.com
parameters:
  type: gp3
  encrypted: "true"
allowVolumeExpansion: true
volumeBindingMode: WaitForFirstConsumer     # creates each volume in the zone of its pod
---
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17
  instances: 3
  synchronous:
    mode: Required
  resources:
    requests:
      cpu: "1"
      memory: 4Gi
    limits:
      memory: 4Gi
  storage:
    size: 100Gi
    storageClassName: postgres-gp3
  topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: DoNotSchedule
  serviceAccount:
    name: database
  backup:
    objectStore:
      endpoint: https://s3.eu-central-1.amazonaws.com
      region: eu-central-1
      bucket: shop-backups
---
apiVersion: pgherd.dev/v1alpha1
kind: BackupSchedule
metadata:
  name: shop-nightly
spec:
  clusterRef:
    name: shop
  schedule: "0 3 * * *"
  retention:
    keepFor: 30d
