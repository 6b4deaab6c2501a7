apiVersion: v2
name: pgherd-store
description: An S3 store for pgherd's backups, on one volume
type: application
version: 0.12.0
appVersion: 0.12.0
kubeVersion: ">=1.33.0-0"
keywords: [postgresql, backup, s3]
annotations:
  artifacthub.io/category: storage
  artifacthub.io/license: Apache-2.0
  artifacthub.io/prerelease: "true"
