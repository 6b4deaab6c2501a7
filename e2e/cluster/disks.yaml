# The storage classes whose volumes are like a cloud's. disks.sh starts their driver.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: disks.e2e.pgherd.dev}
spec: {attachRequired: true, fsGroupPolicy: File}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: disk-xfs}
provisioner: disks.e2e.pgherd.dev
parameters: {fsType: xfs}
# All nodes share one kernel, in which a dead node can still have the volume mounted.
mountOptions: [nouuid]
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
---
# Unlike XFS, ext4 becomes read-only after an error. It can't grow here, because that needs CAP_SYS_RESOURCE.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: disk-ext4}
provisioner: disks.e2e.pgherd.dev
parameters: {fsType: ext4}
mountOptions: [errors=remount-ro]
volumeBindingMode: WaitForFirstConsumer
