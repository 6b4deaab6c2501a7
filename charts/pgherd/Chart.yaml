apiVersion: v2
name: pgherd
description: PostgreSQL on Kubernetes, with streaming backups, replicas built from them, and a failover that loses nothing it promised to keep
type: application
version: 0.12.0
appVersion: 0.12.0
kubeVersion: ">=1.33.0-0"
keywords: [postgresql, operator, backup, high-availability]
annotations:
  artifacthub.io/category: database
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/prerelease: "true"
  artifacthub.io/crds: |
    - kind: PostgresCluster
      version: v1alpha1
      name: postgresclusters.pgherd.dev
      displayName: PostgreSQL cluster
      description: One primary and its replicas
    - kind: BackupSchedule
      version: v1alpha1
      name: backupschedules.pgherd.dev
      displayName: Backup schedule
      description: Makes backups at the times of a cron expression
    - kind: Backup
      version: v1alpha1
      name: backups.pgherd.dev
      displayName: Backup
      description: One base backup in an object store
