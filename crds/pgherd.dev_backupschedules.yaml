# Generated from crds/src by `make crds`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: backupschedules.pgherd.dev
spec:
  group: pgherd.dev
  names:
    categories:
    - pgherd
    kind: BackupSchedule
    plural: backupschedules
    shortNames:
    - pgbs
    singular: backupschedule
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .spec.schedule
      name: Schedule
      type: string
    - jsonPath: .spec.suspend
      name: Suspend
      type: boolean
    - jsonPath: .status.lastScheduleTime
      name: Last
      type: date
    - jsonPath: .status.nextScheduleTime
      name: Next
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Backs up a cluster on a cron schedule, and deletes old backups. A cluster without a usable backup gets one at once.
        properties:
          spec:
            description: Backs up a cluster on a cron schedule, and deletes old backups. A cluster without a usable backup gets one at once.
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
                x-kubernetes-validations:
                - message: 'clusterRef cannot be changed: make another schedule'
                  rule: self == oldSelf
              dump:
                description: 'Regularly makes pg_dump files from the newest backup. Its scratch space is as `verify` says. Default: no dumps.'
                nullable: true
                properties:
                  databases:
                    description: 'The databases to dump. Default: all that accept connections, except the templates.'
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                    maxItems: 200
                    minItems: 1
                    nullable: true
                    type: array
                    x-kubernetes-list-type: set
                  every:
                    description: How often, such as 12h, 7d or 2w. A backup is dumped only once, so dumps are never more frequent than backups.
                    maxLength: 6
                    type: string
                    x-kubernetes-validations:
                    - message: every must be a whole number with h, d or w, such as 12h, 7d or 2w
                      rule: self.matches('^[1-9][0-9]{0,4}[hdw]$')
                  keepLast:
                    description: |-
                      How many dumps of different backups are kept. The schedule's older ones are deleted after each new dump, except the last one of
                      a database that has failed since. Default: all are kept.
                    format: int64
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                required:
                - every
                type: object
              failedBackupsHistoryLimit:
                description: 'How many failed Backup objects of this schedule are kept. Default: 3.'
                format: int64
                maximum: 1000.0
                minimum: 0.0
                nullable: true
                type: integer
              incremental:
                description: |-
                  Only what changed since the newest backup of the cluster, where that is possible (PostgreSQL 17.13, 18.8, 19.1 and later). pgherd then turns the parameter summarize_wal on, unless you have set it. Default:
                  full backups.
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
              retention:
                description: 'Which backups are kept in the store. Default: nothing is ever deleted.'
                nullable: true
                properties:
                  keepFor:
                    description: Keep what is needed to restore to any time in this window, such as 12h, 30d or 4w.
                    maxLength: 7
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: keepFor must be a whole number with h, d or w, such as 12h, 30d or 4w
                      rule: self.matches('^[1-9][0-9]{0,5}[hdw]$')
                  keepLast:
                    description: Keep this many restorable backups, the newest ones.
                    format: int64
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: retention needs keepLast or keepFor; to keep everything, leave retention out
                  rule: has(self.keepLast) || has(self.keepFor)
              schedule:
                description: |-
                  Five fields: minute, hour, day of month, month, day of week. Or one of `@hourly`, `@daily`, `@midnight`, `@weekly`, `@monthly`,
                  `@yearly` and `@annually`.
                maxLength: 200
                minLength: 6
                type: string
                x-kubernetes-validations:
                - message: 'schedule takes no CRON_TZ or TZ: write the zone into timeZone, such as timeZone: Europe/Berlin'
                  rule: '!self.contains(''TZ='')'
                - message: 'schedule must have exactly 5 fields separated by single spaces: minute hour day month weekday; or be one of @hourly, @daily, @midnight, @weekly, @monthly, @yearly, @annually'
                  rule: self.contains('TZ=') || self.matches('^(@(hourly|daily|midnight|weekly|monthly|yearly|annually)|[^ ]+( [^ ]+){4,5})$')
                - messageExpression: '''schedule has 6 fields, but there is no field for seconds: write "'' + self.substring(self.indexOf('' '') + 1) + ''"'''
                  rule: self.contains('TZ=') || !self.matches('^[^ ]+( [^ ]+){5}$')
              startingDeadlineSeconds:
                description: 'A backup that could not start within this many seconds of its time is skipped. Default: no limit.'
                format: int64
                maximum: 31536000.0
                minimum: 10.0
                nullable: true
                type: integer
              successfulBackupsHistoryLimit:
                description: |-
                  How many completed Backup objects of this schedule are kept. Removing an object leaves its data in the store.
                  Default: 10, or with `retention` all that still have data.
                format: int64
                maximum: 1000.0
                minimum: 1.0
                nullable: true
                type: integer
              suspend:
                description: If true, this schedule makes no backups and deletes none.
                nullable: true
                type: boolean
              target:
                description: |-
                  Which instance a backup is read from. `PreferReplica`: a streaming replica if there is one, else the primary. `Primary`: always the
                  primary. Default: `PreferReplica`.
                enum:
                - PreferReplica
                - Primary
                nullable: true
                type: string
              timeZone:
                description: 'IANA time zone, such as Europe/Berlin. Default: UTC.'
                maxLength: 64
                minLength: 1
                nullable: true
                type: string
              verify:
                description: 'Regularly restores the newest backup as a test. Default: no test restores.'
                nullable: true
                properties:
                  database:
                    description: 'The database in which they run. Default: `app` if there is one, else `postgres`.'
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                  every:
                    description: How often, such as 12h, 7d or 2w.
                    maxLength: 6
                    type: string
                    x-kubernetes-validations:
                    - message: every must be a whole number with h, d or w, such as 12h, 7d or 2w
                      rule: self.matches('^[1-9][0-9]{0,4}[hdw]$')
                  scratch:
                    description: |-
                      Where a test restore puts the data. `Volume`: on a temporary volume of the cluster's size and class, or a larger one
                      if the backup needs it. It is deleted with the Job's pod. `EmptyDir`: on the node's own disk. Default: `Volume`.
                    enum:
                    - Volume
                    - EmptyDir
                    nullable: true
                    type: string
                  sql:
                    description: |-
                      Statements that must each return a single true, such as `select count(*) > 0 from orders`. They run as a role that
                      reads all data and may do nothing else.
                    items:
                      maxLength: 2000
                      minLength: 1
                      type: string
                    maxItems: 50
                    nullable: true
                    type: array
                  storageClassName:
                    description: |-
                      The storage class of the temporary volume, and of the temporary copies that `kubectl pgherd look` makes. Set it if
                      the cluster's class has `reclaimPolicy: Retain`. Default: the class of `spec.storage`.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - every
                type: object
                x-kubernetes-validations:
                - message: 'storageClassName needs scratch: Volume, because an emptyDir has no storage class'
                  rule: '!has(self.storageClassName) || !has(self.scratch) || self.scratch == ''Volume'''
            required:
            - clusterRef
            - schedule
            type: object
          status:
            description: What the schedule did and will do.
            nullable: true
            properties:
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
              dump:
                description: The result of the last dump. Absent without `spec.dump`.
                nullable: true
                properties:
                  attempts:
                    description: How many runs have downloaded a backup in vain since the last success. From three on, a failed run is not repeated.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  backup:
                    description: The Backup that the last run restored.
                    nullable: true
                    type: string
                  databases:
                    description: '`spec.dump.databases` of the last run.'
                    items:
                      type: string
                    nullable: true
                    type: array
                  failedDatabases:
                    description: The databases that the last run could not dump, although it has dumped others. Of many, it names the first ones.
                    items:
                      type: string
                    nullable: true
                    type: array
                  failures:
                    description: How many runs in a row have failed for a reason that may pass.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  id:
                    description: The id of the newest complete dump.
                    nullable: true
                    type: string
                  job:
                    description: The Job of the last run that ended.
                    nullable: true
                    type: string
                  lastRunTime:
                    description: When the last run ended, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  lastSuccessTime:
                    description: When a dump was last completed, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  message:
                    description: The result, for people.
                    nullable: true
                    type: string
                type: object
              lastScheduleTime:
                description: The time of the last run that was started, RFC 3339.
                format: date-time
                nullable: true
                type: string
              lastSuccessfulBackup:
                description: The last Backup that became restorable.
                nullable: true
                type: string
              lastSuccessfulTime:
                description: When a backup of this schedule last completed, RFC 3339.
                format: date-time
                nullable: true
                type: string
              nextScheduleTime:
                description: The time of the next run, RFC 3339.
                nullable: true
                type: string
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                nullable: true
                type: integer
              retention:
                description: What retention did; absent without `spec.retention`.
                nullable: true
                properties:
                  bytesFreed:
                    description: Bytes in the store that the last run freed.
                    format: int64
                    nullable: true
                    type: integer
                  deleted:
                    description: The ids of the backups that the last run deleted. A long list is cut short.
                    items:
                      type: string
                    type: array
                  deletedWal:
                    description: WAL files that the last run deleted.
                    format: int64
                    nullable: true
                    type: integer
                  failures:
                    description: Runs that failed in a row.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  heldWal:
                    description: WAL that is older than the retention, and stays for the sake of a backup that is not this schedule's.
                    nullable: true
                    properties:
                      backup:
                        description: The name of its Backup; absent if it has none.
                        nullable: true
                        type: string
                      backupId:
                        description: Its id in the store.
                        type: string
                      bytes:
                        description: The size of that WAL in the store, as of the last run.
                        format: int64
                        type: integer
                    required:
                    - backupId
                    - bytes
                    type: object
                  job:
                    description: The Job of the last run that ended.
                    nullable: true
                    type: string
                  kept:
                    description: Backups in the store after the last run.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  lastRunTime:
                    description: When the last run ended, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  message:
                    description: The result of the last run, in one sentence.
                    nullable: true
                    type: string
                  next:
                    description: The ids of the backups that will be deleted next.
                    items:
                      type: string
                    type: array
                  nextRunTime:
                    description: When it runs again although no backup was made meanwhile, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  nextTime:
                    description: When those will be deleted, RFC 3339. If absent, they are deleted once the next backup is restorable.
                    format: date-time
                    nullable: true
                    type: string
                  ranFor:
                    description: The settings and the newest backup that the last good run was for.
                    nullable: true
                    type: string
                type: object
              verification:
                description: The result of the last test restore. Absent without `spec.verify`.
                nullable: true
                properties:
                  attempts:
                    description: How many runs have downloaded a backup in vain since the last success. From three on, a failed run is not repeated.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  backup:
                    description: The Backup that was verified last.
                    nullable: true
                    type: string
                  failures:
                    description: How many test restores in a row could not be carried out.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  job:
                    description: The Job of the last run that ended.
                    nullable: true
                    type: string
                  lastRunTime:
                    description: When that ended, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  lastSuccessBackupId:
                    description: The id of the backup that was last found good. The retention of the automatic schedule keeps it.
                    nullable: true
                    type: string
                  lastSuccessTime:
                    description: When a backup was last found good, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  message:
                    description: The result, in one sentence.
                    nullable: true
                    type: string
                  nextRunTime:
                    description: When the next one is due, if there is a backup, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                type: object
            type: object
        required:
        - spec
        title: BackupSchedule
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name must have at most 52 characters: backups are named after it'
          rule: self.metadata.name.size() <= 52
    served: true
    storage: true
    subresources:
      status: {}
