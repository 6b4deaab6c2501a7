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
        description: One base backup of a cluster, streamed to its object store.
        properties:
          spec:
            description: One base backup of a cluster, streamed to its object store.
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
                  What becomes of a backup's data when its object is deleted. `Retain`: it stays. `Delete`: it goes first, and the object after it; both
                  wait while the backup is being read, is the newest restorable one, or is needed by an incremental one. Default: `Retain`.
                enum:
                - Retain
                - Delete
                nullable: true
                type: string
              incremental:
                description: |-
                  Only what changed since the newest backup of the cluster, where that is possible (PostgreSQL 17.12, 18.7 and later, with its parameter summarize_wal on); else a full
                  backup, and `status.fullReason` says why. Default: a full backup.
                nullable: true
                properties:
                  maxChain:
                    description: 'A full backup is made once the chain has this many, the full one counted. Default: 7. A restore needs all of them.'
                    format: int64
                    maximum: 100.0
                    minimum: 2.0
                    nullable: true
                    type: integer
                type: object
              method:
                description: |-
                  How a data directory is read for a backup: sent by the server (`Stream`), or read from its files by the agent beside it (`Local`), in the
                  instance's own container. A Backup without it does as its cluster says, a cluster without it streams. What is stored is the same.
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
            required:
            - clusterRef
            type: object
            x-kubernetes-validations:
            - message: 'the spec of a Backup cannot be changed, except for deletionPolicy: make another Backup'
              rule: self.clusterRef == oldSelf.clusterRef && has(self.target) == has(oldSelf.target) && (!has(self.target) || self.target == oldSelf.target) && has(self.incremental) == has(oldSelf.incremental) && (!has(self.incremental) || self.incremental == oldSelf.incremental) && has(self.method) == has(oldSelf.method) && (!has(self.method) || self.method == oldSelf.method)
          status:
            description: What a backup did.
            nullable: true
            properties:
              byHandReason:
                description: 'Why no PostgresCluster can be recovered from it although its data is good: it can be restored by hand only.'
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
                description: How many backups a restore of this one needs, itself counted.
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
                    description: The highest.
                    format: int32
                    type: integer
                  lowestLevel:
                    description: The lowest.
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
                      description: One sentence for people.
                      type: string
                    observedGeneration:
                      description: The generation of the spec that this speaks of.
                      format: int64
                      nullable: true
                      type: integer
                    reason:
                      description: One word for machines.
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
                description: '`s3://bucket/key/` of its objects.'
                nullable: true
                type: string
              duration:
                description: 'For people: time taken so far.'
                nullable: true
                type: string
              error:
                description: Why it failed, or what it waits for.
                nullable: true
                type: string
              eta:
                description: 'For people: time left, an estimate.'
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
              method:
                description: |-
                  How a data directory is read for a backup: sent by the server (`Stream`), or read from its files by the agent beside it (`Local`), in the
                  instance's own container. A Backup without it does as its cluster says, a cluster without it streams. What is stored is the same.
                enum:
                - Stream
                - Local
                nullable: true
                type: string
              observedGeneration:
                description: The generation of the spec that this status speaks of.
                format: int64
                nullable: true
                type: integer
              parent:
                description: Id of the backup that an incremental one holds the changes since.
                nullable: true
                type: string
              peakRssBytes:
                description: Peak resident memory of the Job's process in bytes.
                format: int64
                nullable: true
                type: integer
              phase:
                description: Where a backup stands.
                enum:
                - Pending
                - Running
                - Completed
                - Failed
                nullable: true
                type: string
              pitrReady:
                description: Besides, the archive has all WAL from the backup's end on, along the cluster's present history. Checked every ten minutes.
                nullable: true
                type: boolean
              progress:
                description: 'For people: percent done.'
                nullable: true
                type: string
              rate:
                description: 'For people: bytes read a second.'
                nullable: true
                type: string
              restorable:
                description: 'A PostgresCluster can be recovered from it: every object is in the store and was checked against the manifest as it passed.'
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
                description: 'For people: bytes read.'
                nullable: true
                type: string
              sourcePod:
                description: The pod that is read.
                nullable: true
                type: string
              startLsn:
                description: WAL is needed from here.
                nullable: true
                type: string
              startedAt:
                description: RFC 3339.
                nullable: true
                type: string
              stopLsn:
                description: Consistent from here on.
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
                description: How it was verified then.
                nullable: true
                properties:
                  amcheck:
                    description: 'What pg_amcheck said: `Passed`, or why it did not run.'
                    type: string
                  duration:
                    description: 'For people: how long it took.'
                    type: string
                  files:
                    description: Files that were checked against the manifest.
                    format: int64
                    type: integer
                  replayedLsn:
                    description: The position up to which WAL was replayed.
                    type: string
                  statements:
                    description: How many statements held.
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
                description: When it was last restored and found good, RFC 3339.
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
