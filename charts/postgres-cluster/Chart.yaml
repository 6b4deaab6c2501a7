apiVersion: v2
name: postgres-cluster
description: A PostgreSQL cluster run by pgherd, and its backup schedules
type: application
version: 0.12.0
appVersion: 0.12.0
kubeVersion: ">=1.33.0-0"
keywords: [postgresql, backup, high-availability]
annotations:
  artifacthub.io/category: database
  artifacthub.io/license: Apache-2.0
  artifacthub.io/prerelease: "true"
