# Generated from crds/src by `make crds`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: backups.pgherd.dev
spec:
  group: pgherd.dev
  names:
    categories:
    - pgherd
    kind: Backup
    plural: backups
    shortNames:
    - pgb
    singular: backup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.progress
      name: Progress
      type: string
    - jsonPath: .status.size
      name: Size
      type: string
    - jsonPath: .status.rate
      name: Rate
      type: string
    - jsonPath: .status.duration
      name: Duration
      type: string
    - jsonPath: .status.restorable
      name: Restorable
      type: boolean
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.kind
      name: Kind
      priority: 1
      type: string
    - jsonPath: .status.verifiedAt
      name: Verified
      priority: 1
      type: date
    - jsonPath: .status.error
      name: Error
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: One backup of a whole cluster, stored in the cluster's object store.
        properties:
          spec:
            description: One backup of a whole cluster, stored in the cluster's object store.
            properties:
              clusterRef:
                description: The cluster, in this namespace.
                properties:
                  name:
                    description: The object's name.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              deletionPolicy:
                description: |-
                  What happens to the backup's data when this object is deleted. `Retain`: the data stays in the store, until
                  retention deletes it. A scheduled backup is deleted only by its own schedule. `Delete`: the data is deleted first, and then this
                  object. That waits while the backup is being read, is the newest restorable one, or is needed by an incremental
                  backup. Default: `Retain`.
                enum:
                - Retain
                - Delete
                nullable: true
                type: string
              incremental:
                description: |-
                  Stores only what has changed since the cluster's newest backup. This needs PostgreSQL 17.13, 18.8, 19.1 or later, and
                  the parameter `summarize_wal`. If it is not possible, the backup is a full one, and `status.fullReason` says
                  why. Default: a full backup.
                nullable: true
                properties:
                  maxChain:
                    description: |-
                      The most backups in a chain, including its full backup. After that many, the next backup is a full one. A
                      restore needs the whole chain. Default: 7.
                    format: int64
                    maximum: 100.0
                    minimum: 2.0
                    nullable: true
                    type: integer
                type: object
              method:
                description: |-
                  How the data is read. `Stream`: PostgreSQL sends it to the backup's Job. `Local`: pgherd reads the files inside the
                  instance's container. Both store the same. Default: the cluster's `spec.backup.method`, or else `Stream`.
                enum:
                - Stream
                - Local
                nullable: true
                type: string
              target:
                description: |-
                  Which instance a backup is read from. `PreferReplica`: a streaming replica if there is one, else the primary. `Primary`: always the
                  primary. Default: `PreferReplica`.
                enum:
                - PreferReplica
                - Primary
                nullable: true
                type: string
              walRetention:
                description: |-
                  Which WAL a backup keeps in the store. `All`: all WAL since its start, so it can be recovered to any later time, and the archive grows
                  as long as the backup exists. `Own`: only the WAL from its start to its end, so it can be restored only to its end.
                enum:
                - All
                - Own
                nullable: true
                type: string
            required:
            - clusterRef
            type: object
            x-kubernetes-validations:
            - message: 'the spec of a Backup cannot be changed, except for deletionPolicy and walRetention: make another Backup'
              rule: self.clusterRef == oldSelf.clusterRef && has(self.target) == has(oldSelf.target) && (!has(self.target) || self.target == oldSelf.target) && has(self.incremental) == has(oldSelf.incremental) && (!has(self.incremental) || self.incremental == oldSelf.incremental) && has(self.method) == has(oldSelf.method) && (!has(self.method) || self.method == oldSelf.method)
          status:
            description: What a backup did.
            nullable: true
            properties:
              byHandReason:
                description: Why this backup can only be restored with the `pgherd` command, although its data is good.
                nullable: true
                type: string
              bytesDone:
                description: Bytes of the data directory that were read.
                format: int64
                nullable: true
                type: integer
              bytesTotal:
                description: The server's estimate of all bytes.
                format: int64
                nullable: true
                type: integer
              chainLength:
                description: How many backups a restore of this one needs, including this one.
                format: int64
                maximum: 4294967295.0
                minimum: 0.0
                nullable: true
                type: integer
              completedAt:
                description: RFC 3339.
                nullable: true
                type: string
              compression:
                description: The level of zstd that it was compressed with.
                nullable: true
                properties:
                  highestLevel:
                    description: The highest level that was used.
                    format: int32
                    type: integer
                  lowestLevel:
                    description: The lowest level that was used.
                    format: int32
                    type: integer
                  meanLevel:
                    description: The mean over all data, such as 1.00.
                    type: string
                required:
                - highestLevel
                - lowestLevel
                - meanLevel
                type: object
              conditions:
                description: Conditions.
                items:
                  description: A condition in the standard form.
                  properties:
                    lastTransitionTime:
                      description: When `status` last changed, RFC 3339.
                      type: string
                    message:
                      description: An explanation for people.
                      type: string
                    observedGeneration:
                      description: The generation of the spec that this condition describes.
                      format: int64
                      nullable: true
                      type: integer
                    reason:
                      description: A status word, for programs to compare.
                      type: string
                    status:
                      description: '`True`, `False` or `Unknown`.'
                      type: string
                    type:
                      description: What the condition is about, in CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              destination:
                description: '`s3://bucket/key/` of its objects. It begins with `az://` on Azure, and with `gs://` on Google.'
                nullable: true
                type: string
              duration:
                description: How long the backup has taken, as text.
                nullable: true
                type: string
              error:
                description: Why it failed, or what it waits for.
                nullable: true
                type: string
              eta:
                description: An estimate of the remaining time, as text.
                nullable: true
                type: string
              fullReason:
                description: Why it is a full one although an incremental one was wanted.
                nullable: true
                type: string
              id:
                description: The backup's id in the store.
                nullable: true
                type: string
              kind:
                description: Whether a backup holds everything.
                enum:
                - Full
                - Incremental
                nullable: true
                type: string
              lastProgressTime:
                description: When the backup last reported progress, RFC 3339.
                format: date-time
                nullable: true
                type: string
              method:
                description: |-
                  How the data is read. `Stream`: PostgreSQL sends it to the backup's Job. `Local`: pgherd reads the files inside the
                  instance's container. Both store the same. Default: the cluster's `spec.backup.method`, or else `Stream`.
                enum:
                - Stream
                - Local
                nullable: true
                type: string
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                nullable: true
                type: integer
              parent:
                description: The id of the backup that this incremental backup is based on.
                nullable: true
                type: string
              peakRssBytes:
                description: Peak resident memory of the Job's process in bytes.
                format: int64
                nullable: true
                type: integer
              phase:
                description: The progress of the backup.
                enum:
                - Pending
                - Running
                - Completed
                - Failed
                nullable: true
                type: string
              pitrReady:
                description: |-
                  True if the archive also has all WAL from the end of this backup on, along the cluster's present history, so
                  that later times can be restored. Checked every ten minutes.
                nullable: true
                type: boolean
              progress:
                description: How much is done, in percent, as text.
                nullable: true
                type: string
              rate:
                description: How much is read each second, as text.
                nullable: true
                type: string
              restorable:
                description: |-
                  True if a PostgresCluster can be restored from this backup: all its objects are in the store, and were checked
                  against the manifest while they were uploaded.
                nullable: true
                type: boolean
              serverVersion:
                description: PostgreSQL's `server_version_num`.
                format: int64
                maximum: 4294967295.0
                minimum: 0.0
                nullable: true
                type: integer
              size:
                description: How much was read, as text.
                nullable: true
                type: string
              sourcePod:
                description: The pod that is read.
                nullable: true
                type: string
              startLsn:
                description: The WAL position from which a restore needs the WAL.
                nullable: true
                type: string
              startedAt:
                description: RFC 3339.
                nullable: true
                type: string
              stopLsn:
                description: The WAL position from which the restored data is consistent.
                nullable: true
                type: string
              storedBytes:
                description: Compressed bytes in the store.
                format: int64
                nullable: true
                type: integer
              systemId:
                description: The database system identifier.
                nullable: true
                type: string
              timeline:
                description: The timeline it was taken on.
                format: int64
                maximum: 4294967295.0
                minimum: 0.0
                nullable: true
                type: integer
              verification:
                description: The details of that test restore.
                nullable: true
                properties:
                  amcheck:
                    description: 'What pg_amcheck said: `Passed`, or why it did not run.'
                    type: string
                  duration:
                    description: How long the test restore took, as text.
                    type: string
                  files:
                    description: Files that were checked against the manifest.
                    format: int64
                    type: integer
                  replayedLsn:
                    description: The position up to which WAL was replayed. It is empty if the backup was only read back.
                    type: string
                  statements:
                    description: How many statements returned true.
                    format: int64
                    type: integer
                required:
                - amcheck
                - duration
                - files
                - replayedLsn
                - statements
                type: object
              verifiedAt:
                description: When a test restore of this backup last passed, RFC 3339.
                format: date-time
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: Backup
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name must have at most 63 characters: the Job is named after it'
          rule: self.metadata.name.size() <= 63
    served: true
    storage: true
    subresources:
      status: {}
