# Generated from crds/src by `make crds`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: postgresclusters.pgherd.dev
spec:
  group: pgherd.dev
  names:
    categories:
    - pgherd
    kind: PostgresCluster
    plural: postgresclusters
    shortNames:
    - pgc
    singular: postgrescluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.readyInstances
      name: Instances
      type: string
    - jsonPath: .status.primary
      name: Primary
      type: string
    - jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .status.lastBackup.completedAt
      name: Last-Backup
      type: date
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .status.attention
      name: Attention
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.timeline
      name: Timeline
      priority: 1
      type: integer
    - jsonPath: .status.endpoint
      name: Endpoint
      priority: 1
      type: string
    - jsonPath: .status.appSecret
      name: Secret
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: 'A PostgreSQL cluster: one primary, its streaming replicas, and where their backups go.'
        properties:
          spec:
            description: 'A PostgreSQL cluster: one primary, its streaming replicas, and where their backups go.'
            properties:
              affinity:
                description: |-
                  Scheduling rules. They replace the default, which prefers a different node and zone for each instance. Jobs follow only
                  `nodeAffinity`. Poolers follow everything except `podAntiAffinity`.
                nullable: true
                properties:
                  nodeAffinity:
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            preference:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchFields:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                              type: object
                            weight:
                              format: int32
                              type: integer
                          required:
                          - preference
                          - weight
                          type: object
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        properties:
                          nodeSelectorTerms:
                            items:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchFields:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                              type: object
                            type: array
                        required:
                        - nodeSelectorTerms
                        type: object
                    type: object
                  podAffinity:
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            podAffinityTerm:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            weight:
                              format: int32
                              type: integer
                          required:
                          - podAffinityTerm
                          - weight
                          type: object
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            labelSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                            matchLabelKeys:
                              items:
                                type: string
                              type: array
                            mismatchLabelKeys:
                              items:
                                type: string
                              type: array
                            namespaceSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                            namespaces:
                              items:
                                type: string
                              type: array
                            topologyKey:
                              type: string
                          required:
                          - topologyKey
                          type: object
                        type: array
                    type: object
                  podAntiAffinity:
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            podAffinityTerm:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            weight:
                              format: int32
                              type: integer
                          required:
                          - podAffinityTerm
                          - weight
                          type: object
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            labelSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                            matchLabelKeys:
                              items:
                                type: string
                              type: array
                            mismatchLabelKeys:
                              items:
                                type: string
                              type: array
                            namespaceSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                            namespaces:
                              items:
                                type: string
                              type: array
                            topologyKey:
                              type: string
                          required:
                          - topologyKey
                          type: object
                        type: array
                    type: object
                type: object
              backup:
                description: 'The object store for backups and WAL. Default: nothing is backed up or archived.'
                nullable: true
                properties:
                  automatic:
                    description: |-
                      Whether the cluster gets the BackupSchedule `<cluster>-automatic` while no other schedule names it. That schedule
                      runs daily, keeps 14 days, and reads its newest backup back once a week. The first backup is made in either case.
                      Default: true.
                    nullable: true
                    type: boolean
                  compression:
                    description: 'The compression level of backups. Default: level 1 of zstd.'
                    nullable: true
                    properties:
                      maxLevel:
                        description: Lowers the level below 1, down to -50. Backups get larger and take less CPU time.
                        format: int32
                        maximum: 19.0
                        minimum: -50.0
                        nullable: true
                        type: integer
                      minLevel:
                        description: |-
                          Raises the level above 1, up to 19. Backups get smaller and take more CPU time. Levels above 9 also need much
                          more memory.
                        format: int32
                        maximum: 19.0
                        minimum: -50.0
                        nullable: true
                        type: integer
                    type: object
                    x-kubernetes-validations:
                    - message: minLevel must not be above maxLevel
                      rule: '!has(self.minLevel) || !has(self.maxLevel) || self.minLevel <= self.maxLevel'
                    - message: 'there is no level 0: set 3, which is zstd''s default'
                      rule: (!has(self.minLevel) || self.minLevel != 0) && (!has(self.maxLevel) || self.maxLevel != 0)
                  encryption:
                    description: |-
                      Encrypts backups and WAL with age before they leave the pods. Objects that are already in the store stay as they
                      are. Default: no encryption.
                    nullable: true
                    properties:
                      identitySecretRef:
                        description: |-
                          A Secret whose key `identity` has one or more private keys, each on a line `AGE-SECRET-KEY-1…`. The instances
                          need them to build replicas, fetch WAL and restore. Keep an old line while backups exist that were encrypted for
                          it.
                        properties:
                          name:
                            description: The object's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      recipients:
                        description: |-
                          Public keys, as `age-keygen` prints them. The private key of any one of them can decrypt everything, so list a
                          spare key that you keep offline too. A change applies only to what is written afterwards.
                        items:
                          maxLength: 62
                          type: string
                        maxItems: 8
                        minItems: 1
                        type: array
                        x-kubernetes-validations:
                        - message: 'a recipient must be a public key of age-keygen: age1 and 58 characters'
                          rule: self.all(r, r.matches('^age1[02-9ac-hj-np-z]{58}$'))
                    required:
                    - identitySecretRef
                    - recipients
                    type: object
                  maxRate:
                    description: |-
                      The most bytes that a backup reads from its instance each second, from 32Ki to 1Gi. Example: 100Mi. Default: no
                      limit.
                    maxLength: 32
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'maxRate must be a quantity from 32Ki to 1Gi, such as 100Mi: bytes per second'
                      rule: isQuantity(self) && quantity(self).compareTo(quantity('32Ki')) >= 0 && quantity(self).compareTo(quantity('1Gi')) <= 0
                  method:
                    description: |-
                      How the data is read. `Stream`: PostgreSQL sends it to the backup's Job. `Local`: pgherd reads the files inside the
                      instance's container. Both store the same. Default: the cluster's `spec.backup.method`, or else `Stream`.
                    enum:
                    - Stream
                    - Local
                    nullable: true
                    type: string
                  mirror:
                    description: 'Copies backups and WAL to a second object store. Default: no copy.'
                    nullable: true
                    properties:
                      every:
                        description: 'The pause between two runs of the Job, from 1m to 24h. Default: 15m.'
                        maxLength: 8
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: every must be a whole number with m or h, from 1m to 24h
                          rule: self.matches('^[1-9][0-9]{0,3}[mh]$') && duration(self) <= duration('24h')
                      objectStore:
                        description: The second store. It may be of another kind than the first one.
                        properties:
                          allowHttp:
                            description: |-
                              If true, `endpoint` may use `http://` with any host. Anybody on the network can then change what is sent, and
                              read it unless `encryption` is set.
                            nullable: true
                            type: boolean
                          azure:
                            description: Set this if the store is Azure Blob Storage.
                            nullable: true
                            properties:
                              account:
                                description: The name of the storage account.
                                maxLength: 64
                                type: string
                                x-kubernetes-validations:
                                - message: account must have 3 to 24 characters of a-z and 0-9
                                  rule: self.matches('^[a-z0-9]{3,24}$')
                              clientId:
                                description: 'For workload identity: the client ID of the identity that trusts the pods'' ServiceAccount.'
                                maxLength: 253
                                minLength: 1
                                nullable: true
                                type: string
                              tenantId:
                                description: 'For workload identity: the ID of that identity''s tenant.'
                                maxLength: 253
                                minLength: 1
                                nullable: true
                                type: string
                            required:
                            - account
                            type: object
                            x-kubernetes-validations:
                            - message: workload identity needs both clientId and tenantId
                              rule: has(self.clientId) == has(self.tenantId)
                          bucket:
                            description: The bucket, or on Azure the container. It must exist.
                            type: string
                            x-kubernetes-validations:
                            - message: 'bucket is a name alone: for s3://backups/team/db, write bucket: backups and prefix: team/db'
                              rule: '!self.contains(''/'')'
                            - message: bucket must have 3 to 63 characters of a-z, 0-9, '.' and '-', and with google also '_'
                              rule: self.contains('/') || self.matches('^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$')
                          caSecretRef:
                            description: 'Secret with the key `ca.crt`: PEM certificates to trust instead of the public ones.'
                            nullable: true
                            properties:
                              name:
                                description: The object's name.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                          credentialsSecretRef:
                            description: |-
                              A Secret with the store's keys. Default: the role that Amazon EKS gives the pods' ServiceAccounts, by an
                              annotation (see `serviceAccount`) or by EKS Pod Identity. The node's role is never used. On Azure it has
                              the key `accountKey` or `sasToken`, and on Google the key `serviceAccountKey`.
                            nullable: true
                            properties:
                              accessKeyIdKey:
                                description: |-
                                  The Secret's key that has the access key id. Default: `accessKeyId`, `AWS_ACCESS_KEY_ID` or `ACCESS_KEY_ID`,
                                  whichever exists.
                                maxLength: 253
                                minLength: 1
                                nullable: true
                                type: string
                                x-kubernetes-validations:
                                - message: 'accessKeyIdKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                                  rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                type: string
                              secretAccessKeyKey:
                                description: |-
                                  The Secret's key that has the secret access key. Default: `secretAccessKey`, `AWS_SECRET_ACCESS_KEY`,
                                  `SECRET_ACCESS_KEY` or `ACCESS_SECRET_KEY`, whichever exists.
                                maxLength: 253
                                minLength: 1
                                nullable: true
                                type: string
                                x-kubernetes-validations:
                                - message: 'secretAccessKeyKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                                  rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                              sessionTokenKey:
                                description: |-
                                  The Secret's key that has the session token of temporary credentials. Default: `sessionToken`,
                                  `AWS_SESSION_TOKEN` or `ACCESS_SESSION_TOKEN`, if one of them exists.
                                maxLength: 253
                                minLength: 1
                                nullable: true
                                type: string
                                x-kubernetes-validations:
                                - message: 'sessionTokenKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                                  rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                            required:
                            - name
                            type: object
                          endpoint:
                            description: |-
                              The address of the store, as `https://host:port`. Put an IPv6 address in brackets. `http://` needs `allowHttp:
                              true`, unless the host is a loopback address or a name inside Kubernetes.
                            maxLength: 300
                            type: string
                            x-kubernetes-validations:
                            - message: endpoint must look like https://host:port, without user, path or query
                              rule: self.matches(r'^https?://([A-Za-z0-9.-]+|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?/?$')
                          google:
                            description: Set this to `{}` if the store is Google Cloud Storage. Without `credentialsSecretRef`, the pods use Workload Identity.
                            nullable: true
                            type: object
                          pathStyle:
                            description: |-
                              If true, objects are addressed as `https://host/bucket/key`. If false, as `https://bucket.host/key`, which
                              Alibaba Cloud OSS needs. Default: true. With `azure` the default is false, and true puts the account into the path.
                            nullable: true
                            type: boolean
                          prefix:
                            description: 'The text that every key begins with. A slash at its end makes no difference. Default: the namespace''s name, which keeps namespaces apart.'
                            maxLength: 300
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: prefix must be path parts of A-Z a-z 0-9 _ . = - separated by single slashes, without '.' or '..'
                              rule: self.matches('^[A-Za-z0-9_.=-]+(/[A-Za-z0-9_.=-]+)*/?$') && !self.split('/').exists(p, p == '.' || p == '..')
                          region:
                            description: 'Region that requests are signed for. Default: us-east-1.'
                            maxLength: 63
                            minLength: 1
                            nullable: true
                            type: string
                        required:
                        - bucket
                        - endpoint
                        type: object
                        x-kubernetes-validations:
                        - message: 'endpoint: http:// is not encrypted, so outside the Kubernetes cluster it needs allowHttp: true; better use https://'
                          rule: '!self.endpoint.startsWith(''http://'') || (has(self.allowHttp) && self.allowHttp) || self.endpoint.matches(r''^http://([-A-Za-z0-9]+|127[.][-.A-Za-z0-9]*|\[[0:]*1\]|[-.A-Za-z0-9]*[.]svc([.][-.A-Za-z0-9]*)?|[-.A-Za-z0-9]*[.]cluster[.]local)(:[0-9]+)?/?$'')'
                        - message: set either azure or google, not both
                          rule: '!has(self.azure) || !has(self.google)'
                        - message: bucket may contain '_' only with google
                          rule: has(self.google) || !self.bucket.contains('_')
                        - message: 'region is only for S3: leave it out with azure or google'
                          rule: '!has(self.region) || !(has(self.azure) || has(self.google))'
                        - message: azure needs either credentialsSecretRef, or azure.clientId with azure.tenantId, and not both
                          rule: '!has(self.azure) || has(self.azure.clientId) != has(self.credentialsSecretRef)'
                      retention:
                        description: |-
                          What the mirror keeps. keepLast counts for each schedule, and for manual backups, separately.
                          Deletions in the first store are never copied. Default: everything.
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
                    required:
                    - objectStore
                    type: object
                  objectStore:
                    description: The object store.
                    properties:
                      allowHttp:
                        description: |-
                          If true, `endpoint` may use `http://` with any host. Anybody on the network can then change what is sent, and
                          read it unless `encryption` is set.
                        nullable: true
                        type: boolean
                      azure:
                        description: Set this if the store is Azure Blob Storage.
                        nullable: true
                        properties:
                          account:
                            description: The name of the storage account.
                            maxLength: 64
                            type: string
                            x-kubernetes-validations:
                            - message: account must have 3 to 24 characters of a-z and 0-9
                              rule: self.matches('^[a-z0-9]{3,24}$')
                          clientId:
                            description: 'For workload identity: the client ID of the identity that trusts the pods'' ServiceAccount.'
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                          tenantId:
                            description: 'For workload identity: the ID of that identity''s tenant.'
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                        required:
                        - account
                        type: object
                        x-kubernetes-validations:
                        - message: workload identity needs both clientId and tenantId
                          rule: has(self.clientId) == has(self.tenantId)
                      bucket:
                        description: The bucket, or on Azure the container. It must exist.
                        type: string
                        x-kubernetes-validations:
                        - message: 'bucket is a name alone: for s3://backups/team/db, write bucket: backups and prefix: team/db'
                          rule: '!self.contains(''/'')'
                        - message: bucket must have 3 to 63 characters of a-z, 0-9, '.' and '-', and with google also '_'
                          rule: self.contains('/') || self.matches('^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$')
                      caSecretRef:
                        description: 'Secret with the key `ca.crt`: PEM certificates to trust instead of the public ones.'
                        nullable: true
                        properties:
                          name:
                            description: The object's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      credentialsSecretRef:
                        description: |-
                          A Secret with the store's keys. Default: the role that Amazon EKS gives the pods' ServiceAccounts, by an
                          annotation (see `serviceAccount`) or by EKS Pod Identity. The node's role is never used. On Azure it has
                          the key `accountKey` or `sasToken`, and on Google the key `serviceAccountKey`.
                        nullable: true
                        properties:
                          accessKeyIdKey:
                            description: |-
                              The Secret's key that has the access key id. Default: `accessKeyId`, `AWS_ACCESS_KEY_ID` or `ACCESS_KEY_ID`,
                              whichever exists.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: 'accessKeyIdKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                              rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                          name:
                            description: The Secret's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                          secretAccessKeyKey:
                            description: |-
                              The Secret's key that has the secret access key. Default: `secretAccessKey`, `AWS_SECRET_ACCESS_KEY`,
                              `SECRET_ACCESS_KEY` or `ACCESS_SECRET_KEY`, whichever exists.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: 'secretAccessKeyKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                              rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                          sessionTokenKey:
                            description: |-
                              The Secret's key that has the session token of temporary credentials. Default: `sessionToken`,
                              `AWS_SESSION_TOKEN` or `ACCESS_SESSION_TOKEN`, if one of them exists.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: 'sessionTokenKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                              rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                        required:
                        - name
                        type: object
                      endpoint:
                        description: |-
                          The address of the store, as `https://host:port`. Put an IPv6 address in brackets. `http://` needs `allowHttp:
                          true`, unless the host is a loopback address or a name inside Kubernetes.
                        maxLength: 300
                        type: string
                        x-kubernetes-validations:
                        - message: endpoint must look like https://host:port, without user, path or query
                          rule: self.matches(r'^https?://([A-Za-z0-9.-]+|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?/?$')
                      google:
                        description: Set this to `{}` if the store is Google Cloud Storage. Without `credentialsSecretRef`, the pods use Workload Identity.
                        nullable: true
                        type: object
                      pathStyle:
                        description: |-
                          If true, objects are addressed as `https://host/bucket/key`. If false, as `https://bucket.host/key`, which
                          Alibaba Cloud OSS needs. Default: true. With `azure` the default is false, and true puts the account into the path.
                        nullable: true
                        type: boolean
                      prefix:
                        description: 'The text that every key begins with. A slash at its end makes no difference. Default: the namespace''s name, which keeps namespaces apart.'
                        maxLength: 300
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: prefix must be path parts of A-Z a-z 0-9 _ . = - separated by single slashes, without '.' or '..'
                          rule: self.matches('^[A-Za-z0-9_.=-]+(/[A-Za-z0-9_.=-]+)*/?$') && !self.split('/').exists(p, p == '.' || p == '..')
                      region:
                        description: 'Region that requests are signed for. Default: us-east-1.'
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                    required:
                    - bucket
                    - endpoint
                    type: object
                    x-kubernetes-validations:
                    - message: 'endpoint: http:// is not encrypted, so outside the Kubernetes cluster it needs allowHttp: true; better use https://'
                      rule: '!self.endpoint.startsWith(''http://'') || (has(self.allowHttp) && self.allowHttp) || self.endpoint.matches(r''^http://([-A-Za-z0-9]+|127[.][-.A-Za-z0-9]*|\[[0:]*1\]|[-.A-Za-z0-9]*[.]svc([.][-.A-Za-z0-9]*)?|[-.A-Za-z0-9]*[.]cluster[.]local)(:[0-9]+)?/?$'')'
                    - message: set either azure or google, not both
                      rule: '!has(self.azure) || !has(self.google)'
                    - message: bucket may contain '_' only with google
                      rule: has(self.google) || !self.bucket.contains('_')
                    - message: 'region is only for S3: leave it out with azure or google'
                      rule: '!has(self.region) || !(has(self.azure) || has(self.google))'
                    - message: azure needs either credentialsSecretRef, or azure.clientId with azure.tenantId, and not both
                      rule: '!has(self.azure) || has(self.azure.clientId) != has(self.credentialsSecretRef)'
                  parallelism:
                    description: |-
                      The most requests that a backup, a restore or the WAL archive has on their way to the object store, from 1 to
                      128. A pod's memory can lower the number. Default: 48 for a backup, 64 for a restore, and 32 for WAL.
                    format: int64
                    maximum: 128.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  resources:
                    description: |-
                      CPU and memory of the Jobs that make, test and delete backups. pgherd chooses the values that you leave out. The
                      Jobs have a CPU limit if the instances have one.
                    nullable: true
                    properties:
                      claims:
                        items:
                          properties:
                            name:
                              type: string
                            request:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      limits:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-validations:
                        - message: cpu must be a quantity such as 500m or 2
                          rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                        - message: memory must be a quantity such as 512Mi or 2Gi
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                        - message: 'memory must have a unit such as Mi: m means thousandths of a byte'
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || !self[''memory''].matches(''^[1-9][0-9]{0,5}m$'')'
                      requests:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-validations:
                        - message: cpu must be a quantity such as 500m or 2
                          rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                        - message: memory must be a quantity such as 512Mi or 2Gi
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                    type: object
                  restoreOnCreate:
                    description: |-
                      Makes a cluster that is created without its volumes restore its newest archived commit from the object store. The lost cluster
                      must have had this field too. `IfFound` starts empty if the store holds nothing under the cluster's name, and `Always` never
                      does. `Never` starts empty whatever the store holds. Default: a new cluster starts empty only if the store has no backup under its
                      name, and otherwise waits for you.
                    enum:
                    - IfFound
                    - Always
                    - Never
                    nullable: true
                    type: string
                required:
                - objectStore
                type: object
              bootstrap:
                description: |-
                  Where the data of a new cluster comes from. Default: an empty database. You can correct this field until the
                  cluster has its database. After that it has no effect, and can be removed. If volumes of an earlier cluster of
                  this name hold a database, the cluster keeps those, and shows the condition `RecoverySkipped`. It then admits clients
                  only if that database has come from the same recovery.
                nullable: true
                properties:
                  initdb:
                    description: 'How an empty database is made. Default: UTF8, with the locale C.UTF-8.'
                    nullable: true
                    properties:
                      encoding:
                        description: 'Encoding, such as UTF8 or LATIN1. Default: UTF8.'
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                      locale:
                        description: |-
                          The locale, which decides how text is sorted. Examples: de_DE.UTF-8 (libc), de-DE (icu), C.UTF-8 (builtin). The
                          image must have it. Default: C.UTF-8.
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                      localeProvider:
                        description: |-
                          Which library sorts and compares text. `libc`: the image's C library. `icu`: the ICU library. `builtin`: PostgreSQL
                          itself, from version 17 on.
                        enum:
                        - libc
                        - icu
                        - builtin
                        nullable: true
                        type: string
                      walSegmentSize:
                        description: 'Size of a WAL file in MiB: a power of two from 1 to 1024. Default: 16.'
                        format: int64
                        maximum: 1024.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                        x-kubernetes-validations:
                        - message: walSegmentSize must be a power of two from 1 to 1024 (MiB)
                          rule: self in [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024]
                    type: object
                    x-kubernetes-validations:
                    - message: localeProvider icu needs a locale, such as de-DE, or und for no particular language
                      rule: '!has(self.localeProvider) || self.localeProvider != ''icu'' || has(self.locale)'
                    - message: localeProvider builtin knows the locales C, C.UTF-8 and (from PostgreSQL 18 on) PG_UNICODE_FAST; others need libc or icu
                      rule: '!has(self.localeProvider) || self.localeProvider != ''builtin'' || !has(self.locale) || self.locale in [''C'', ''C.UTF-8'', ''PG_UNICODE_FAST'']'
                  recovery:
                    description: Restore a backup and recover to a target.
                    nullable: true
                    properties:
                      from:
                        description: The backup to restore, or the server to follow.
                        properties:
                          archive:
                            description: |-
                              Imports a tar file that `pg_basebackup --format=tar --wal-method=fetch` wrote, plain or compressed with gzip or
                              zstd. This is its whole path in the bucket. The server's superuser must be called postgres.
                            maxLength: 1024
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: archive is the key of an object, without the bucket and without a slash at its start
                              rule: '!self.startsWith(''/'')'
                          backupId:
                            description: |-
                              The id of the backup to restore. Default: the newest backup before the target. With `target.name`, it must be
                              older than that restore point.
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: backupId must be an id as status.id of a Backup shows it
                              rule: self.matches('^[0-9A-Za-z-]{1,80}$')
                          backupRef:
                            description: A Backup in this namespace.
                            nullable: true
                            properties:
                              name:
                                description: The object's name.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                          cluster:
                            description: The name of the cluster that made the backup.
                            maxLength: 63
                            minLength: 1
                            nullable: true
                            type: string
                          connectionSecretRef:
                            description: |-
                              A Secret that names a running server, which the cluster follows by streaming. Its key `uri` has a login with the right
                              `REPLICATION`, and its key `ca.crt` has the server's CA. It needs `target.standby`. With `objectStore`, the archive of that
                              server provides the copy and bridges interruptions.
                            nullable: true
                            properties:
                              name:
                                description: The object's name.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                          encryption:
                            description: The private keys, if the backup is encrypted.
                            nullable: true
                            properties:
                              identitySecretRef:
                                description: 'Secret with the key `identity`: one or more lines `AGE-SECRET-KEY-1…`.'
                                properties:
                                  name:
                                    description: The object's name.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                            required:
                            - identitySecretRef
                            type: object
                          objectStore:
                            description: The object store to restore from, if there is no Backup object.
                            nullable: true
                            properties:
                              allowHttp:
                                description: |-
                                  If true, `endpoint` may use `http://` with any host. Anybody on the network can then change what is sent, and
                                  read it unless `encryption` is set.
                                nullable: true
                                type: boolean
                              azure:
                                description: Set this if the store is Azure Blob Storage.
                                nullable: true
                                properties:
                                  account:
                                    description: The name of the storage account.
                                    maxLength: 64
                                    type: string
                                    x-kubernetes-validations:
                                    - message: account must have 3 to 24 characters of a-z and 0-9
                                      rule: self.matches('^[a-z0-9]{3,24}$')
                                  clientId:
                                    description: 'For workload identity: the client ID of the identity that trusts the pods'' ServiceAccount.'
                                    maxLength: 253
                                    minLength: 1
                                    nullable: true
                                    type: string
                                  tenantId:
                                    description: 'For workload identity: the ID of that identity''s tenant.'
                                    maxLength: 253
                                    minLength: 1
                                    nullable: true
                                    type: string
                                required:
                                - account
                                type: object
                                x-kubernetes-validations:
                                - message: workload identity needs both clientId and tenantId
                                  rule: has(self.clientId) == has(self.tenantId)
                              bucket:
                                description: The bucket, or on Azure the container. It must exist.
                                type: string
                                x-kubernetes-validations:
                                - message: 'bucket is a name alone: for s3://backups/team/db, write bucket: backups and prefix: team/db'
                                  rule: '!self.contains(''/'')'
                                - message: bucket must have 3 to 63 characters of a-z, 0-9, '.' and '-', and with google also '_'
                                  rule: self.contains('/') || self.matches('^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$')
                              caSecretRef:
                                description: 'Secret with the key `ca.crt`: PEM certificates to trust instead of the public ones.'
                                nullable: true
                                properties:
                                  name:
                                    description: The object's name.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                              credentialsSecretRef:
                                description: |-
                                  A Secret with the store's keys. Default: the role that Amazon EKS gives the pods' ServiceAccounts, by an
                                  annotation (see `serviceAccount`) or by EKS Pod Identity. The node's role is never used. On Azure it has
                                  the key `accountKey` or `sasToken`, and on Google the key `serviceAccountKey`.
                                nullable: true
                                properties:
                                  accessKeyIdKey:
                                    description: |-
                                      The Secret's key that has the access key id. Default: `accessKeyId`, `AWS_ACCESS_KEY_ID` or `ACCESS_KEY_ID`,
                                      whichever exists.
                                    maxLength: 253
                                    minLength: 1
                                    nullable: true
                                    type: string
                                    x-kubernetes-validations:
                                    - message: 'accessKeyIdKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                                      rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                                  name:
                                    description: The Secret's name.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                  secretAccessKeyKey:
                                    description: |-
                                      The Secret's key that has the secret access key. Default: `secretAccessKey`, `AWS_SECRET_ACCESS_KEY`,
                                      `SECRET_ACCESS_KEY` or `ACCESS_SECRET_KEY`, whichever exists.
                                    maxLength: 253
                                    minLength: 1
                                    nullable: true
                                    type: string
                                    x-kubernetes-validations:
                                    - message: 'secretAccessKeyKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                                      rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                                  sessionTokenKey:
                                    description: |-
                                      The Secret's key that has the session token of temporary credentials. Default: `sessionToken`,
                                      `AWS_SESSION_TOKEN` or `ACCESS_SESSION_TOKEN`, if one of them exists.
                                    maxLength: 253
                                    minLength: 1
                                    nullable: true
                                    type: string
                                    x-kubernetes-validations:
                                    - message: 'sessionTokenKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                                      rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                                required:
                                - name
                                type: object
                              endpoint:
                                description: |-
                                  The address of the store, as `https://host:port`. Put an IPv6 address in brackets. `http://` needs `allowHttp:
                                  true`, unless the host is a loopback address or a name inside Kubernetes.
                                maxLength: 300
                                type: string
                                x-kubernetes-validations:
                                - message: endpoint must look like https://host:port, without user, path or query
                                  rule: self.matches(r'^https?://([A-Za-z0-9.-]+|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?/?$')
                              google:
                                description: Set this to `{}` if the store is Google Cloud Storage. Without `credentialsSecretRef`, the pods use Workload Identity.
                                nullable: true
                                type: object
                              pathStyle:
                                description: |-
                                  If true, objects are addressed as `https://host/bucket/key`. If false, as `https://bucket.host/key`, which
                                  Alibaba Cloud OSS needs. Default: true. With `azure` the default is false, and true puts the account into the path.
                                nullable: true
                                type: boolean
                              prefix:
                                description: 'The text that every key begins with. A slash at its end makes no difference. Default: the namespace''s name, which keeps namespaces apart.'
                                maxLength: 300
                                nullable: true
                                type: string
                                x-kubernetes-validations:
                                - message: prefix must be path parts of A-Z a-z 0-9 _ . = - separated by single slashes, without '.' or '..'
                                  rule: self.matches('^[A-Za-z0-9_.=-]+(/[A-Za-z0-9_.=-]+)*/?$') && !self.split('/').exists(p, p == '.' || p == '..')
                              region:
                                description: 'Region that requests are signed for. Default: us-east-1.'
                                maxLength: 63
                                minLength: 1
                                nullable: true
                                type: string
                            required:
                            - bucket
                            - endpoint
                            type: object
                            x-kubernetes-validations:
                            - message: 'endpoint: http:// is not encrypted, so outside the Kubernetes cluster it needs allowHttp: true; better use https://'
                              rule: '!self.endpoint.startsWith(''http://'') || (has(self.allowHttp) && self.allowHttp) || self.endpoint.matches(r''^http://([-A-Za-z0-9]+|127[.][-.A-Za-z0-9]*|\[[0:]*1\]|[-.A-Za-z0-9]*[.]svc([.][-.A-Za-z0-9]*)?|[-.A-Za-z0-9]*[.]cluster[.]local)(:[0-9]+)?/?$'')'
                            - message: set either azure or google, not both
                              rule: '!has(self.azure) || !has(self.google)'
                            - message: bucket may contain '_' only with google
                              rule: has(self.google) || !self.bucket.contains('_')
                            - message: 'region is only for S3: leave it out with azure or google'
                              rule: '!has(self.region) || !(has(self.azure) || has(self.google))'
                            - message: azure needs either credentialsSecretRef, or azure.clientId with azure.tenantId, and not both
                              rule: '!has(self.azure) || has(self.azure.clientId) != has(self.credentialsSecretRef)'
                          systemId:
                            description: The database system identifier, needed if clusters of the same name share the store.
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: systemId must be a decimal number
                              rule: self.matches('^[0-9]{1,20}$')
                        type: object
                        x-kubernetes-validations:
                        - message: give exactly one of backupRef and objectStore
                          rule: has(self.connectionSecretRef) || has(self.backupRef) != has(self.objectStore)
                        - message: 'connectionSecretRef names a running server: give it alone, or with the objectStore and cluster of that server''s archive'
                          rule: '!has(self.connectionSecretRef) || !(has(self.backupRef) || has(self.archive) || has(self.backupId) || (has(self.systemId) && !has(self.objectStore)))'
                        - message: objectStore needs cluster, the name that the cluster had when it was backed up, or archive, the key of a tar archive of pg_basebackup
                          rule: has(self.objectStore) == (has(self.cluster) || has(self.archive))
                        - message: 'archive cannot be combined with cluster, systemId, backupId or encryption: those are for backups made by pgherd'
                          rule: '!has(self.archive) || !(has(self.cluster) || has(self.systemId) || has(self.backupId) || has(self.encryption))'
                        - message: 'encryption goes with objectStore: with backupRef the identity of the Backup''s cluster is used'
                          rule: '!has(self.encryption) || has(self.objectStore)'
                      keepFor:
                        description: |-
                          The operator deletes the cluster with its volumes this long after its recovery has completed: from 10m to 24h. It can only
                          be set when the cluster is created. It needs `deletionPolicy: Delete`, and no `backup`. To keep the copy after all, remove
                          `bootstrap`. Default: the cluster stays.
                        maxLength: 5
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: keepFor must be a whole number with m or h, from 10m to 24h
                          rule: self.matches('^[1-9][0-9]{0,3}[mh]$') && duration(self) >= duration('10m') && duration(self) <= duration('24h')
                      letPostgresTry:
                        description: |-
                          If true, PostgreSQL tries the recovery even if pgherd finds a break in the WAL, or does not find the target there. The cluster
                          still opens only if the recovery reaches its target, or the end of the archive. Default: false.
                        nullable: true
                        type: boolean
                      target:
                        description: 'Where to stop. Default: at the end of the archive.'
                        nullable: true
                        properties:
                          immediate:
                            description: If true, restores the state at the end of the backup.
                            nullable: true
                            type: boolean
                          lsn:
                            description: A WAL position such as 0/3000060. The first record that begins at or after it is the last one that is replayed.
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: lsn must look like 16/B374D848
                              rule: self.matches('^[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}$')
                          name:
                            description: A restore point made by pg_create_restore_point.
                            maxLength: 63
                            minLength: 1
                            nullable: true
                            type: string
                          standby:
                            description: Makes the cluster a standby of the one that `from` names. Only in `bootstrap.recovery`.
                            nullable: true
                            properties:
                              promote:
                                description: Ends the standby, once it has what is named here. The cluster then takes writes. This does not stop the source.
                                nullable: true
                                properties:
                                  controlData:
                                    description: |-
                                      For a planned move from `from.connectionSecretRef`: the output of `LC_ALL=C pg_controldata` for the stopped source. The standby
                                      is promoted only after it has proved that nothing is missing.
                                    maxLength: 10000
                                    nullable: true
                                    type: string
                                  handover:
                                    description: |-
                                      For a planned move: the token in `status.handover` of the demoted source. The standby is promoted only after it has proved
                                      that nothing is missing.
                                    maxLength: 500
                                    nullable: true
                                    type: string
                                    x-kubernetes-validations:
                                    - message: handover must be the token in status.handover of the retired source, which begins with pgherd1-
                                      rule: self.startsWith('pgherd1-')
                                  reached:
                                    description: |-
                                      After a disaster: the time that the standby must have reached, usually `status.standby.reachedTime`. Later commits are kept too
                                      if the source's archive has them. The time needs a zone.
                                    maxLength: 50
                                    nullable: true
                                    type: string
                                    x-kubernetes-validations:
                                    - message: reached must be a time with a zone, such as 2026-11-22T02:00:00Z; status.standby.reachedTime shows how far the standby is
                                      rule: self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]+)? ?(Z|UTC|GMT|[+-][0-9]{2}(:?[0-9]{2})?)$')
                                type: object
                                x-kubernetes-validations:
                                - message: give exactly one of reached, after a disaster, and handover or controlData, for a planned move
                                  rule: '[has(self.reached), has(self.handover), has(self.controlData)].filter(x, x).size() == 1'
                            type: object
                          time:
                            description: |-
                              The last commit at or before this time. It needs a zone: RFC 3339, or as PostgreSQL prints and logs it, such as
                              `2026-11-22 02:00:00.5+00` or `2026-11-22 02:00:00.5 UTC`.
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: time must be RFC 3339 with a zone, such as 2026-11-22T02:00:00Z, or as PostgreSQL prints it, such as 2026-11-22 02:00:00+00 or 2026-11-22 02:00:00 UTC
                              rule: self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]+)? ?(Z|UTC|GMT|[+-][0-9]{2}(:?[0-9]{2})?)$')
                        type: object
                        x-kubernetes-validations:
                        - message: give exactly one of time, lsn, name, immediate and standby
                          rule: '[has(self.time), has(self.lsn), has(self.name), has(self.immediate), has(self.standby)].filter(x, x).size() == 1'
                      timeline:
                        description: |-
                          The timeline whose history is followed. Default: the one that was being written at target.time. For other targets it is the newest
                          one that the backup lies on.
                        format: int64
                        maximum: 4294967295.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                    required:
                    - from
                    type: object
                    x-kubernetes-validations:
                    - message: 'timeline cannot be combined with from.archive: an archive of pg_basebackup holds one history'
                      rule: '!(has(self.timeline) && has(self.from.archive))'
                    - message: 'a standby follows an archive: give from.objectStore and from.cluster, and none of from.backupRef, from.archive and from.backupId'
                      rule: '!(has(self.target) && has(self.target.standby)) || has(self.from.connectionSecretRef) || (has(self.from.cluster) && !has(self.from.backupId))'
                    - message: 'a standby always follows the source''s newest timeline, and does not expire: remove timeline and keepFor'
                      rule: '!(has(self.target) && has(self.target.standby)) || !(has(self.timeline) || has(self.keepFor))'
                    - message: 'from.connectionSecretRef needs target.standby: the cluster follows that server until you promote it'
                      rule: '!has(self.from.connectionSecretRef) || (has(self.target) && has(self.target.standby))'
                    - message: 'letPostgresTry has no effect on from.archive or on a standby: remove it'
                      rule: '!(has(self.letPostgresTry) && self.letPostgresTry) || !(has(self.from.archive) || (has(self.target) && has(self.target.standby)))'
                type: object
                x-kubernetes-validations:
                - message: 'give only one of initdb and recovery: restored data keeps the encoding, locale and size of WAL files that it has'
                  rule: '!(has(self.initdb) && has(self.recovery))'
              deletionPolicy:
                description: |-
                  What happens when the cluster is deleted. `Retain` (default): the volumes and Secrets stay, and a new cluster of
                  this name uses them again. `Delete`: they are deleted too. `Forbid`: the chart's admission policy refuses the
                  deletion; without that policy, this means `Retain`. Backups always stay.
                enum:
                - Retain
                - Delete
                - Forbid
                nullable: true
                type: string
              disruptionBudget:
                description: |-
                  Which evictions are held back. `Primary`: the primary is evicted only after a switchover, and the replicas one at a
                  time. `Replicas`: one instance at a time is evicted, and evicting the primary causes a failover. `None`: the
                  instances have no budget. While a volume claim with the only copy of the data is being deleted, no instance is
                  evicted in any mode. Default: `Primary`.
                enum:
                - Primary
                - Replicas
                - None
                nullable: true
                type: string
              env:
                description: Environment variables of PostgreSQL's container.
                items:
                  description: An environment variable of PostgreSQL's container.
                  properties:
                    configMapKeyRef:
                      description: The key of a ConfigMap that holds the value. An instance reads it when it starts.
                      nullable: true
                      properties:
                        key:
                          description: The key.
                          maxLength: 253
                          minLength: 1
                          type: string
                        name:
                          description: The object's name.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - key
                      - name
                      type: object
                    name:
                      description: The variable's name. Names that begin with POD_, PG or AWS_ are reserved for pgherd.
                      maxLength: 100
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: name must have letters, digits and '_', and not begin with POD_, PG or AWS_, which pgherd sets
                        rule: self.matches('^[A-Za-z_][A-Za-z0-9_]*$') && !self.matches('^(POD_|PG|AWS_)')
                    secretKeyRef:
                      description: The key of a Secret that holds the value. An instance reads it when it starts.
                      nullable: true
                      properties:
                        key:
                          description: The key.
                          maxLength: 253
                          minLength: 1
                          type: string
                        name:
                          description: The object's name.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - key
                      - name
                      type: object
                    value:
                      description: Its value.
                      maxLength: 10000
                      nullable: true
                      type: string
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: set exactly one of value, secretKeyRef and configMapKeyRef
                    rule: '[has(self.value), has(self.secretKeyRef), has(self.configMapKeyRef)].exists_one(given, given)'
                maxItems: 100
                nullable: true
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              failover:
                description: Limits on automatic failovers.
                nullable: true
                properties:
                  allowStaleReads:
                    description: |-
                      In mode `Required`, a replica takes over without waiting until a primary that is cut off has stopped itself. The failover is
                      about 4 seconds shorter, and clients of the old primary can read old data for about 2 seconds. Default: false.
                    nullable: true
                    type: boolean
                  delay:
                    description: 'Wait this long, after the primary is known to be gone, before another is promoted. Default: 0s.'
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: delay must be a duration such as 30s
                      rule: self.matches('^[0-9]{1,6}(ms|s|m|h)$')
                  maxLag:
                    description: |-
                      In mode `Off`, a replica that is more than this many bytes of WAL behind is not promoted. Example: 16Mi.
                      Default: no limit.
                    maxLength: 32
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: maxLag must be a quantity that is not negative, such as 16Mi
                      rule: isQuantity(self) && quantity(self).compareTo(quantity('0')) >= 0
                  stallTimeout:
                    description: |-
                      How long the primary may be stalled before a healthy replica takes over. It is stalled while it writes no WAL and its disk or its
                      PostgreSQL does not respond. Raise this for storage that is known to pause. At least 5s. Default: 10s.
                    maxLength: 8
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: stallTimeout must be a duration of 5s or longer, such as 60s
                      rule: self.matches('^[0-9]{1,6}(ms|s|m|h)$') && duration(self) >= duration('5s')
                type: object
              files:
                description: Files from Secrets and ConfigMaps for PostgreSQL's container, such as the key of an extension.
                items:
                  description: A folder in PostgreSQL's container, with one file for each key of a Secret or a ConfigMap.
                  properties:
                    configMapRef:
                      description: The ConfigMap with the files.
                      nullable: true
                      properties:
                        name:
                          description: The object's name.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                    executable:
                      description: 'PostgreSQL may run the files as programs. Default: false.'
                      nullable: true
                      type: boolean
                    name:
                      description: The files are in `/etc/pgherd/files/<name>`.
                      maxLength: 40
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: name must have small letters, digits and '-'
                        rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                    secretRef:
                      description: The Secret with the files.
                      nullable: true
                      properties:
                        name:
                          description: The object's name.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: set exactly one of secretRef and configMapRef
                    rule: has(self.secretRef) != has(self.configMapRef)
                maxItems: 20
                nullable: true
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              image:
                description: |-
                  A PostgreSQL image to use instead of the one that `version` selects. Any image with PostgreSQL's server programs
                  works.
                maxLength: 500
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: image must be an image reference without spaces
                  rule: self.matches('^[A-Za-z0-9][A-Za-z0-9._/:@-]*$')
              imagePullSecrets:
                description: Secrets to pull the image with.
                items:
                  description: The name of an object in the same namespace.
                  properties:
                    name:
                      description: The object's name.
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                nullable: true
                type: array
              inheritedMetadata:
                description: Labels and annotations for the pods and what belongs to them.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: 'Annotations, such as `sidecar.istio.io/inject: "false"`.'
                    maxProperties: 50
                    nullable: true
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: 'Labels, such as `team: shop`.'
                    maxProperties: 50
                    nullable: true
                    type: object
                type: object
              instances:
                description: 'How many instances run: one primary, the others replicas. 0 stops the cluster and keeps its data.'
                format: int64
                maximum: 100.0
                minimum: 0.0
                type: integer
              jobs:
                description: Settings for the Jobs alone, which make, test, mirror and delete backups. A change restarts no instance.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: |-
                      Annotations for the Jobs and their pods. They override those of `inheritedMetadata`, and pgherd's two hints for
                      autoscalers, `cluster-autoscaler.kubernetes.io/safe-to-evict` and `karpenter.sh/do-not-disrupt`.
                    maxProperties: 50
                    nullable: true
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels for the Jobs and their pods. They override those of `inheritedMetadata`.
                    maxProperties: 50
                    nullable: true
                    type: object
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: 'Node labels that the Jobs need, or `{}` for any node. Default: the cluster''s `nodeSelector` and `nodeAffinity`.'
                    maxProperties: 50
                    nullable: true
                    type: object
                  tolerations:
                    description: 'Taints that the Jobs tolerate. Default: the cluster''s `tolerations`.'
                    items:
                      properties:
                        effect:
                          type: string
                        key:
                          type: string
                        operator:
                          type: string
                        tolerationSeconds:
                          format: int64
                          type: integer
                        value:
                          type: string
                      type: object
                    maxItems: 50
                    nullable: true
                    type: array
                type: object
              migration:
                description: |-
                  Copies databases from another server while that server stays in use. Use it to move to pgherd, or to a new major
                  version, with only a short pause.
                nullable: true
                properties:
                  acceptedSuperusers:
                    description: |-
                      Superusers whose sessions don't make the cutover wait, such as that of a monitoring agent. pgherd can't keep a
                      superuser from writing to the former server, and such writes don't reach the other one.
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                    maxItems: 50
                    minItems: 1
                    nullable: true
                    type: array
                  attempt:
                    description: 'After a move has failed, pgherd does not close the databases again by itself. Raise this number to try again. Default: 0.'
                    format: int64
                    maximum: 1000000.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  databases:
                    description: 'The databases to copy. Default: all except `postgres` and those of a hosted service itself.'
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                    maxItems: 50
                    minItems: 1
                    nullable: true
                    type: array
                  force:
                    description: |-
                      Performs the cutover although data may be missing, even if the source is gone. Such a cutover has no failback. It holds for one cutover,
                      and for a further one only with a higher `attempt`. If it is set before the copy begins, it also needs a higher `attempt`.
                    nullable: true
                    type: boolean
                  from:
                    description: The server that the databases come from.
                    properties:
                      clusterRef:
                        description: A PostgresCluster in this namespace. Once writes go to this cluster, the Services of that one lead here as well.
                        nullable: true
                        properties:
                          name:
                            description: The object's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      connectionSecretRef:
                        description: Secret with `uri`, the connection string of a superuser or of a login for pgherd alone, and `ca.crt`, the CA of the server's certificate.
                        nullable: true
                        properties:
                          name:
                            description: The object's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: give exactly one of clusterRef and connectionSecretRef
                      rule: has(self.clusterRef) != has(self.connectionSecretRef)
                  leaveOut:
                    description: What stays behind.
                    nullable: true
                    properties:
                      extensions:
                        description: Extensions that are not created here.
                        items:
                          maxLength: 63
                          minLength: 1
                          type: string
                        maxItems: 50
                        minItems: 1
                        nullable: true
                        type: array
                      largeObjects:
                        description: Databases whose large objects stay behind. No new object gets the number of an old one.
                        items:
                          maxLength: 63
                          minLength: 1
                          type: string
                        maxItems: 50
                        minItems: 1
                        nullable: true
                        type: array
                      logins:
                        description: |-
                          Roles that need not work here as they do on the source. The cutover happens although such a role is in use, and could not log in
                          with its present password, or would lose access to tables.
                        items:
                          maxLength: 63
                          minLength: 1
                          type: string
                        maxItems: 100
                        minItems: 1
                        nullable: true
                        type: array
                      rows:
                        description: |-
                          Tables and materialized views, as `schema.name`, whose rows need not be equal in any database. The rows of an unlogged table or
                          of an extension's table then stay behind. Any other table is still replicated, but is not compared.
                        items:
                          maxLength: 260
                          minLength: 3
                          type: string
                        maxItems: 500
                        minItems: 1
                        nullable: true
                        type: array
                      schemas:
                        description: Schemas that are not copied from any database, with all that is in them.
                        items:
                          maxLength: 63
                          minLength: 1
                          type: string
                        maxItems: 50
                        minItems: 1
                        nullable: true
                        type: array
                    type: object
                  maxExtraPauseSeconds:
                    description: |-
                      By how many seconds the move may lengthen its pause, to copy large objects and the rows of unlogged tables and of extensions'
                      tables. If they need longer, the writes stay where they are. Default: 10.
                    format: int64
                    maximum: 86400.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  rename:
                    description: Other names for the source's database `postgres` and role `postgres`, because this cluster has its own.
                    nullable: true
                    properties:
                      postgresDatabase:
                        description: 'Copies the source''s database `postgres` into a database with this name. Default: it stays behind.'
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                      postgresRole:
                        description: |-
                          Only for a login that is no superuser: the ordinary role that gets the objects and grants of the source's role `postgres`.
                          Default: `former_postgres`, with a number if a server has that role already.
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                    type: object
                  wayBack:
                    description: |-
                      Where the source reaches this cluster's primary, to follow it after the move. Without this, a source with a superuser's login
                      uses the names of the pods, and the move from any other source is final.
                    nullable: true
                    properties:
                      host:
                        description: One host name or IP address, such as that of a load balancer.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[A-Za-z0-9._:-]+$
                        type: string
                      port:
                        description: 'Default: 5432.'
                        format: int64
                        maximum: 65535.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                    required:
                    - host
                    type: object
                  writes:
                    description: |-
                      Which server takes the writes, while the other one follows it. `Source`: the old server. `Here`: this cluster. A
                      change moves the writes after a short pause, and loses none. Default: `Source`.
                    enum:
                    - Source
                    - Here
                    nullable: true
                    type: string
                required:
                - from
                type: object
              monitoring:
                description: |-
                  Makes each instance serve PostgreSQL's metrics on port 9187. Default: off. The operator always serves its own
                  metrics.
                nullable: true
                properties:
                  podMonitor:
                    description: 'If true, pgherd creates a PodMonitor, by which the Prometheus Operator finds the instances. Default: false.'
                    nullable: true
                    type: boolean
                  queries:
                    description: |-
                      Queries of your own, in the form of postgres_exporter's queries.yaml. They are run on each instance as a role that can read
                      statistics and change nothing, for five seconds at most.
                    items:
                      description: Where queries stand.
                      properties:
                        configMapKeyRef:
                          description: A key of a ConfigMap in this namespace.
                          properties:
                            key:
                              description: The key.
                              maxLength: 253
                              minLength: 1
                              type: string
                            name:
                              description: The object's name.
                              maxLength: 253
                              minLength: 1
                              type: string
                          required:
                          - key
                          - name
                          type: object
                      required:
                      - configMapKeyRef
                      type: object
                    maxItems: 20
                    nullable: true
                    type: array
                type: object
              networkPolicy:
                description: 'The NetworkPolicy of the instances and the poolers. Default: it lets everybody connect to PostgreSQL.'
                nullable: true
                properties:
                  clients:
                    description: |-
                      Who may connect to PostgreSQL and to the poolers, besides the cluster's own pods and backup Jobs. An empty list admits
                      no client. Default: everybody, but nobody if another NetworkPolicy has restricted the pods since the cluster was new.
                    items:
                      description: Pods or addresses, written like an entry of `from` in a NetworkPolicy.
                      properties:
                        ipBlock:
                          description: The addresses of clients outside Kubernetes.
                          nullable: true
                          properties:
                            cidr:
                              description: The range, such as 203.0.113.0/24.
                              maxLength: 60
                              type: string
                            except:
                              description: Smaller ranges inside it that are not admitted.
                              items:
                                maxLength: 60
                                type: string
                              maxItems: 20
                              nullable: true
                              type: array
                          required:
                          - cidr
                          type: object
                          x-kubernetes-validations:
                          - message: cidr and except must be CIDRs such as 203.0.113.0/24
                            rule: isCIDR(self.cidr) && (!has(self.except) || self.except.all(range, isCIDR(range)))
                        namespaceSelector:
                          description: 'Selects namespaces by `matchLabels` or `matchExpressions`. Default: the cluster''s namespace.'
                          nullable: true
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                        podSelector:
                          description: 'Selects pods by `matchLabels` or `matchExpressions`. Default: all pods of the selected namespaces.'
                          nullable: true
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                      type: object
                      x-kubernetes-validations:
                      - message: set either ipBlock, or one or both of podSelector and namespaceSelector
                        rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                    maxItems: 50
                    nullable: true
                    type: array
                  enabled:
                    description: 'If false, pgherd deletes its NetworkPolicy, and only your own policies apply. Default: true.'
                    nullable: true
                    type: boolean
                  metricsClients:
                    description: |-
                      Who may read the metrics that `monitoring` turns on. An empty list admits nobody. Default: as for `clients`, everybody
                      unless another NetworkPolicy has restricted the pods since the cluster was new.
                    items:
                      description: Pods or addresses, written like an entry of `from` in a NetworkPolicy.
                      properties:
                        ipBlock:
                          description: The addresses of clients outside Kubernetes.
                          nullable: true
                          properties:
                            cidr:
                              description: The range, such as 203.0.113.0/24.
                              maxLength: 60
                              type: string
                            except:
                              description: Smaller ranges inside it that are not admitted.
                              items:
                                maxLength: 60
                                type: string
                              maxItems: 20
                              nullable: true
                              type: array
                          required:
                          - cidr
                          type: object
                          x-kubernetes-validations:
                          - message: cidr and except must be CIDRs such as 203.0.113.0/24
                            rule: isCIDR(self.cidr) && (!has(self.except) || self.except.all(range, isCIDR(range)))
                        namespaceSelector:
                          description: 'Selects namespaces by `matchLabels` or `matchExpressions`. Default: the cluster''s namespace.'
                          nullable: true
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                        podSelector:
                          description: 'Selects pods by `matchLabels` or `matchExpressions`. Default: all pods of the selected namespaces.'
                          nullable: true
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                      type: object
                      x-kubernetes-validations:
                      - message: set either ipBlock, or one or both of podSelector and namespaceSelector
                        rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                    maxItems: 50
                    nullable: true
                    type: array
                type: object
                x-kubernetes-validations:
                - message: 'clients and metricsClients have no effect with enabled: false: remove them, or remove enabled'
                  rule: '!has(self.enabled) || self.enabled || (!has(self.clients) && !has(self.metricsClients))'
              nodeSelector:
                additionalProperties:
                  type: string
                description: Node labels that instances and Jobs need.
                nullable: true
                type: object
              outsideReplica:
                description: |-
                  Admits a physical replica from outside the cluster, such as the server that the data came from. No commit waits for it, and it is
                  never promoted. Default: only the cluster's own instances replicate physically.
                nullable: true
                properties:
                  address:
                    description: 'The addresses from which it may connect, as a CIDR such as 10.0.0.0/8. Default: all.'
                    maxLength: 60
                    minLength: 1
                    nullable: true
                    type: string
                  role:
                    description: A role with the right `REPLICATION`, which can read all data. It must exist already, or be declared in `roles`.
                    maxLength: 63
                    minLength: 1
                    type: string
                required:
                - role
                type: object
              pooler:
                description: 'PgBouncer between clients and the primary, behind the Service `<cluster>-pooler`. Default: none.'
                nullable: true
                properties:
                  image:
                    description: 'An image with PgBouncer 1.19 or later. Default: the one of the operator''s chart.'
                    maxLength: 500
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: image must be an image reference without spaces
                      rule: self.matches('^[A-Za-z0-9][A-Za-z0-9._/:@-]*$')
                  instances:
                    description: 'How many pods run. Default: 2.'
                    format: int64
                    maximum: 50.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  mode:
                    description: |-
                      When a client's connection to PostgreSQL is free for the next one. `Session`: once the client has gone; all that PostgreSQL offers works.
                      `Transaction`: at each transaction's end; what a session keeps, such as LISTEN or SET, is lost, and a planned switchover is a pause and no error. Default:
                      `Session`.
                    enum:
                    - Session
                    - Transaction
                    nullable: true
                    type: string
                  parameters:
                    additionalProperties:
                      description: IntOrString is a type that can hold an int32 or a string.  When used in JSON or YAML marshalling and unmarshalling, it produces or consumes the inner type.  This allows you to have, for example, a JSON field that can accept a name or number.
                      x-kubernetes-int-or-string: true
                    description: |-
                      PgBouncer's settings, such as `default_pool_size`. You can't change its addresses, its authentication or its
                      target. The status names a setting that PgBouncer refuses, and the pods keep its last accepted value.
                    maxProperties: 100
                    nullable: true
                    type: object
                    x-kubernetes-validations:
                    - message: parameters are PgBouncer's settings in small letters, such as default_pool_size
                      rule: self.all(name, name.matches('^[a-z0-9_]+$'))
                  resetAfterTransaction:
                    description: |-
                      In mode `Transaction`: whether the session is reset before the next client gets it. With `false` short transactions are faster,
                      but a client can see the settings, the role and the temporary tables of another client of the same role and database. Default: true.
                    nullable: true
                    type: boolean
                  resources:
                    description: CPU and memory of each pod.
                    nullable: true
                    properties:
                      claims:
                        items:
                          properties:
                            name:
                              type: string
                            request:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      limits:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-validations:
                        - message: cpu must be a quantity such as 500m or 2
                          rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                        - message: memory must be a quantity such as 512Mi or 2Gi
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                        - message: 'memory must have a unit such as Mi: m means thousandths of a byte'
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || !self[''memory''].matches(''^[1-9][0-9]{0,5}m$'')'
                      requests:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-validations:
                        - message: cpu must be a quantity such as 500m or 2
                          rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                        - message: memory must be a quantity such as 512Mi or 2Gi
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                    type: object
                  tlsSecretRef:
                    description: |-
                      A Secret with the `tls.crt` and `tls.key` that the pooler presents to clients, for example from a public CA.
                      Default: the certificate of the instances.
                    nullable: true
                    properties:
                      name:
                        description: The object's name.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                type: object
                x-kubernetes-validations:
                - message: 'resetAfterTransaction needs mode: Transaction; in mode Session the pooler always resets when a client has gone'
                  rule: '!has(self.resetAfterTransaction) || (has(self.mode) && self.mode == ''Transaction'')'
              postgresql:
                description: PostgreSQL settings.
                nullable: true
                properties:
                  activityHistory:
                    description: |-
                      `Enabled`: each instance keeps a day of its load on its volume, with the statements but without their literals and comments.
                      `Disabled`: that history is deleted, and `kubectl pgherd top` shows only the present. Default: `Enabled`.
                    enum:
                    - Enabled
                    - Disabled
                    nullable: true
                    type: string
                  cacheWarming:
                    description: |-
                      How an instance fills its cache. `Enabled`: it reads the pages of the primary's buffers before a switchover, and after a failover
                      or a restart. `Disabled`: only queries fill the cache. Default: `Enabled`.
                    enum:
                    - Enabled
                    - Disabled
                    nullable: true
                    type: string
                  extensionImages:
                    description: |-
                      Images with the files of extensions that PostgreSQL's image lacks, such as pgvector. A change restarts the instances one by one.
                      Create the extensions with `roles[].databases[].extensions`.
                    items:
                      description: An image with an extension's modules, control files and scripts.
                      properties:
                        image:
                          description: The image. It must be built for the cluster's major version of PostgreSQL, and for the operating system of its image.
                          maxLength: 500
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: image must be an image reference without spaces
                            rule: self.matches('^[A-Za-z0-9][A-Za-z0-9._/:@-]*$')
                        libFolder:
                          description: 'The image''s folder with the modules, such as `usr/lib/postgresql/18/lib`. Default: `lib`.'
                          maxLength: 100
                          minLength: 1
                          nullable: true
                          type: string
                        name:
                          description: The files are copied to `/extensions/<name>`.
                          maxLength: 40
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: name must have small letters, digits and '-'
                            rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                        shareFolder:
                          description: 'The image''s folder that contains the folder `extension`, such as `usr/share/postgresql/18`. Default: `share`.'
                          maxLength: 100
                          minLength: 1
                          nullable: true
                          type: string
                        systemLibraries:
                          description: 'Folders of the image with shared libraries that the extension needs, such as `system`. Default: none.'
                          items:
                            maxLength: 100
                            minLength: 1
                            type: string
                          maxItems: 10
                          nullable: true
                          type: array
                      required:
                      - image
                      - name
                      type: object
                    maxItems: 20
                    nullable: true
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  logFormat:
                    description: 'The format of PostgreSQL''s log. With `JSON`, each record is one line. Default: `Text`.'
                    enum:
                    - Text
                    - JSON
                    nullable: true
                    type: string
                  memoryGuard:
                    description: |-
                      What happens when queries would exceed `resources.limits.memory`. `Enabled`: pgherd ends the largest sessions, and the
                      others go on. `Disabled`: the kernel kills PostgreSQL, which ends all sessions. Default: `Enabled`.
                    enum:
                    - Enabled
                    - Disabled
                    nullable: true
                    type: string
                  parameters:
                    description: |-
                      Parameters of postgresql.conf. Any may be set, except those for archiving, TLS, replication and durability. The condition
                      `InstancesCurrent` names a parameter that was left out.
                    maxProperties: 300
                    nullable: true
                    properties:
                      archive_cleanup_command:
                        description: 'Refused, because pgherd sets it: set retention in a BackupSchedule.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: set retention in a BackupSchedule'
                          rule: 'false'
                      archive_command:
                        description: 'Refused, because pgherd sets it: set backup.objectStore.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: set backup.objectStore'
                          rule: 'false'
                      archive_library:
                        description: 'Refused, because pgherd sets it: set backup.objectStore.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: set backup.objectStore'
                          rule: 'false'
                      archive_mode:
                        description: 'pgherd keeps it at `on` or `true`: leave it out.'
                        enum:
                        - 'on'
                        - 'true'
                        - true
                        x-kubernetes-preserve-unknown-fields: true
                      cluster_name:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      data_directory:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      data_sync_retry:
                        description: 'pgherd keeps it at `off` or `false`: leave it out.'
                        enum:
                        - 'off'
                        - 'false'
                        - false
                        x-kubernetes-preserve-unknown-fields: true
                      fsync:
                        description: 'pgherd keeps it at `on` or `true`: leave it out.'
                        enum:
                        - 'on'
                        - 'true'
                        - true
                        x-kubernetes-preserve-unknown-fields: true
                      full_page_writes:
                        description: 'pgherd keeps it at `on` or `true`: leave it out.'
                        enum:
                        - 'on'
                        - 'true'
                        - true
                        x-kubernetes-preserve-unknown-fields: true
                      hba_file:
                        description: 'Refused, because pgherd sets it: set postgresql.pgHba.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: set postgresql.pgHba'
                          rule: 'false'
                      hot_standby:
                        description: 'pgherd keeps it at `on` or `true`: leave it out.'
                        enum:
                        - 'on'
                        - 'true'
                        - true
                        x-kubernetes-preserve-unknown-fields: true
                      ident_file:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      listen_addresses:
                        description: 'pgherd keeps it at `*`: leave it out.'
                        enum:
                        - '*'
                        x-kubernetes-preserve-unknown-fields: true
                      log_directory:
                        description: 'Refused, because pgherd sets it: leave it out; read the log with kubectl logs.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out; read the log with kubectl logs'
                          rule: 'false'
                      logging_collector:
                        description: 'pgherd keeps it at `off` or `false`: leave it out.'
                        enum:
                        - 'off'
                        - 'false'
                        - false
                        x-kubernetes-preserve-unknown-fields: true
                      password_encryption:
                        description: 'pgherd keeps it at `scram-sha-256`: leave it out.'
                        enum:
                        - scram-sha-256
                        x-kubernetes-preserve-unknown-fields: true
                      port:
                        description: 'pgherd keeps it at `5432`: leave it out.'
                        enum:
                        - '5432'
                        - 5432
                        x-kubernetes-preserve-unknown-fields: true
                      primary_conninfo:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      primary_slot_name:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      recovery_end_command:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      restart_after_crash:
                        description: 'pgherd keeps it at `off` or `false`: leave it out.'
                        enum:
                        - 'off'
                        - 'false'
                        - false
                        x-kubernetes-preserve-unknown-fields: true
                      restore_command:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      ssl:
                        description: 'pgherd keeps it at `on` or `true`: leave it out.'
                        enum:
                        - 'on'
                        - 'true'
                        - true
                        x-kubernetes-preserve-unknown-fields: true
                      ssl_ca_file:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      ssl_cert_file:
                        description: 'Refused, because pgherd sets it: set tls.secretRef.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: set tls.secretRef'
                          rule: 'false'
                      ssl_key_file:
                        description: 'Refused, because pgherd sets it: set tls.secretRef.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: set tls.secretRef'
                          rule: 'false'
                      synchronous_commit:
                        description: 'pgherd keeps it at `on` or `true`: leave it out.'
                        enum:
                        - 'on'
                        - 'true'
                        - true
                        x-kubernetes-preserve-unknown-fields: true
                      synchronous_standby_names:
                        description: 'Refused, because pgherd sets it: set synchronous.mode and synchronous.replicas.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: set synchronous.mode and synchronous.replicas'
                          rule: 'false'
                      unix_socket_directories:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      wal_level:
                        description: '`replica` (default), or `logical` for logical replication.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'wal_level must be replica, or logical for logical replication: replicas and the WAL archive need all of the WAL'
                          rule: self in ['replica','logical']
                      wal_log_hints:
                        description: 'pgherd keeps it at `on` or `true`: leave it out.'
                        enum:
                        - 'on'
                        - 'true'
                        - true
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  pgHba:
                    description: |-
                      Rules of pg_hba.conf. They come after pgherd's internal rules, and before the last rule, which admits every role
                      by password. They apply to clients with TLS, and with `tls.mode: Optional` to all clients.
                    items:
                      description: One entry of pg_hba.conf.
                      properties:
                        address:
                          description: CIDR such as 10.0.0.0/8, or `all`.
                          maxLength: 60
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: address must be a CIDR such as 10.0.0.0/8, or all
                            rule: self == 'all' || isCIDR(self)
                        database:
                          description: A database, `all`, `sameuser` or `samerole`. Separate several with commas.
                          maxLength: 250
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: database must be all, or a name without quotes and line breaks
                            rule: '!self.contains(''"'') && !self.contains(''\n'') && !self.contains(''\r'')'
                        method:
                          description: |-
                            How the client logs in. `scram-sha-256`: with a password. `md5`: with a password, which may also be stored as
                            MD5. `cert`: with a certificate whose common name is the role, from the cluster's CA or `tls.clientCaSecretRef`.
                            `reject`: the client is refused.
                          enum:
                          - scram-sha-256
                          - md5
                          - cert
                          - reject
                          type: string
                        user:
                          description: A role, `all`, or `+name` for the members of a role. Separate several with commas.
                          maxLength: 250
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: user must be all, or a name without quotes and line breaks
                            rule: '!self.contains(''"'') && !self.contains(''\n'') && !self.contains(''\r'')'
                      required:
                      - address
                      - database
                      - method
                      - user
                      type: object
                    maxItems: 100
                    nullable: true
                    type: array
                type: object
              primary:
                description: 'The nodes on which the primary is preferred to run. A change restarts no instance. Default: no preference.'
                nullable: true
                properties:
                  preferredNodeSelector:
                    additionalProperties:
                      type: string
                    description: |-
                      A node is preferred if it has all of these labels. The primary returns to an instance on such a node by a switchover, inside
                      `updates.windows`. This field does not schedule any pod, and has no part in a failover.
                    maxProperties: 20
                    minProperties: 1
                    type: object
                  returnAfter:
                    description: 'How long that instance must have streamed without a break. Each failure on its node doubles this time. At least 10s. Default: 5m.'
                    maxLength: 5
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: returnAfter must be a duration of 10s or longer, such as 5m
                      rule: self.matches('^[0-9]{1,4}(s|m|h)$') && duration(self) >= duration('10s')
                required:
                - preferredNodeSelector
                type: object
              priorityClassName:
                description: The priority class of the instances, and of all Jobs except test restores.
                nullable: true
                type: string
              relay:
                description: |-
                  A TCP proxy on each node, behind the Service `<cluster>-relay`. After a failover it closes the connections to the former primary,
                  so that a client without timeouts does not wait for a lost node. Default: none.
                nullable: true
                properties:
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: 'The labels of the nodes that get a relay. A client on another node can''t connect through it. Default: all Linux nodes.'
                    nullable: true
                    type: object
                  resources:
                    description: 'CPU and memory of each pod. Default: requests of 25m and 16Mi.'
                    nullable: true
                    properties:
                      claims:
                        items:
                          properties:
                            name:
                              type: string
                            request:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      limits:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-validations:
                        - message: cpu must be a quantity such as 500m or 2
                          rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                        - message: memory must be a quantity such as 512Mi or 2Gi
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                        - message: 'memory must have a unit such as Mi: m means thousandths of a byte'
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || !self[''memory''].matches(''^[1-9][0-9]{0,5}m$'')'
                      requests:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-validations:
                        - message: cpu must be a quantity such as 500m or 2
                          rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                        - message: memory must be a quantity such as 512Mi or 2Gi
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                    type: object
                  tolerations:
                    description: 'The taints that the relay tolerates. Default: all.'
                    items:
                      properties:
                        effect:
                          type: string
                        key:
                          type: string
                        operator:
                          type: string
                        tolerationSeconds:
                          format: int64
                          type: integer
                        value:
                          type: string
                      type: object
                    nullable: true
                    type: array
                  useInSecrets:
                    description: |-
                      Whether the connection Secrets lead through the relay. Before you remove the relay, set this to `false` and restart the
                      applications. Default: true.
                    nullable: true
                    type: boolean
                type: object
              replicaPooler:
                description: 'PgBouncer between readers and the replicas, behind the Service `<cluster>-pooler-ro`. Default: none.'
                nullable: true
                properties:
                  image:
                    description: 'An image with PgBouncer 1.19 or later. Default: the one of the operator''s chart.'
                    maxLength: 500
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: image must be an image reference without spaces
                      rule: self.matches('^[A-Za-z0-9][A-Za-z0-9._/:@-]*$')
                  instances:
                    description: 'How many pods run. Default: 2.'
                    format: int64
                    maximum: 50.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  mode:
                    description: |-
                      When a client's connection to PostgreSQL is free for the next one. `Session`: once the client has gone; all that PostgreSQL offers works.
                      `Transaction`: at each transaction's end; what a session keeps, such as LISTEN or SET, is lost, and a planned switchover is a pause and no error. Default:
                      `Session`.
                    enum:
                    - Session
                    - Transaction
                    nullable: true
                    type: string
                  parameters:
                    additionalProperties:
                      description: IntOrString is a type that can hold an int32 or a string.  When used in JSON or YAML marshalling and unmarshalling, it produces or consumes the inner type.  This allows you to have, for example, a JSON field that can accept a name or number.
                      x-kubernetes-int-or-string: true
                    description: |-
                      PgBouncer's settings, such as `default_pool_size`. You can't change its addresses, its authentication or its
                      target. The status names a setting that PgBouncer refuses, and the pods keep its last accepted value.
                    maxProperties: 100
                    nullable: true
                    type: object
                    x-kubernetes-validations:
                    - message: parameters are PgBouncer's settings in small letters, such as default_pool_size
                      rule: self.all(name, name.matches('^[a-z0-9_]+$'))
                  resetAfterTransaction:
                    description: |-
                      In mode `Transaction`: whether the session is reset before the next client gets it. With `false` short transactions are faster,
                      but a client can see the settings, the role and the temporary tables of another client of the same role and database. Default: true.
                    nullable: true
                    type: boolean
                  resources:
                    description: CPU and memory of each pod.
                    nullable: true
                    properties:
                      claims:
                        items:
                          properties:
                            name:
                              type: string
                            request:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      limits:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-validations:
                        - message: cpu must be a quantity such as 500m or 2
                          rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                        - message: memory must be a quantity such as 512Mi or 2Gi
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                        - message: 'memory must have a unit such as Mi: m means thousandths of a byte'
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || !self[''memory''].matches(''^[1-9][0-9]{0,5}m$'')'
                      requests:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-validations:
                        - message: cpu must be a quantity such as 500m or 2
                          rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                        - message: memory must be a quantity such as 512Mi or 2Gi
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                    type: object
                  tlsSecretRef:
                    description: |-
                      A Secret with the `tls.crt` and `tls.key` that the pooler presents to clients, for example from a public CA.
                      Default: the certificate of the instances.
                    nullable: true
                    properties:
                      name:
                        description: The object's name.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                type: object
                x-kubernetes-validations:
                - message: 'resetAfterTransaction needs mode: Transaction; in mode Session the pooler always resets when a client has gone'
                  rule: '!has(self.resetAfterTransaction) || (has(self.mode) && self.mode == ''Transaction'')'
              replicaSource:
                description: |-
                  Where a new replica gets its data. `Auto`: from the newest backup if that is usable and faster, otherwise from a
                  running instance. `Backup`: from the newest backup whenever it is usable. `Instance`: always from a running
                  instance. Default: `Auto`.
                enum:
                - Auto
                - Backup
                - Instance
                nullable: true
                type: string
              resources:
                description: CPU and memory of each instance.
                nullable: true
                properties:
                  claims:
                    items:
                      properties:
                        name:
                          type: string
                        request:
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                  limits:
                    additionalProperties:
                      x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-validations:
                    - message: cpu must be a quantity such as 500m or 2
                      rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                    - message: memory must be a quantity such as 512Mi or 2Gi
                      rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                    - message: 'memory must have a unit such as Mi: m means thousandths of a byte'
                      rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || !self[''memory''].matches(''^[1-9][0-9]{0,5}m$'')'
                  requests:
                    additionalProperties:
                      x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-validations:
                    - message: cpu must be a quantity such as 500m or 2
                      rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                    - message: memory must be a quantity such as 512Mi or 2Gi
                      rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                type: object
              restore:
                description: |-
                  Restores this cluster in place, from its own backups. Everything after the target is discarded. Each id is
                  carried out once. An id that is set when the cluster is created is ignored.
                nullable: true
                properties:
                  backupId:
                    description: |-
                      The backup to restore, as `status.id` of a Backup shows it. Default: the newest backup before the target. With
                      `target.name`, it must be older than that restore point.
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: backupId must be an id as status.id of a Backup shows it
                      rule: self.matches('^[0-9A-Za-z-]{1,80}$')
                  id:
                    description: A name for this restore, such as today's date. Each id is carried out once.
                    maxLength: 63
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: id must have letters, digits, '.', '_' and '-', and begin and end with a letter or digit
                      rule: self.matches('^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$')
                  target:
                    description: 'Where to stop. Default: at the end of the archive.'
                    nullable: true
                    properties:
                      immediate:
                        description: If true, restores the state at the end of the backup.
                        nullable: true
                        type: boolean
                      lsn:
                        description: A WAL position such as 0/3000060. The first record that begins at or after it is the last one that is replayed.
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: lsn must look like 16/B374D848
                          rule: self.matches('^[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}$')
                      name:
                        description: A restore point made by pg_create_restore_point.
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                      standby:
                        description: Makes the cluster a standby of the one that `from` names. Only in `bootstrap.recovery`.
                        nullable: true
                        properties:
                          promote:
                            description: Ends the standby, once it has what is named here. The cluster then takes writes. This does not stop the source.
                            nullable: true
                            properties:
                              controlData:
                                description: |-
                                  For a planned move from `from.connectionSecretRef`: the output of `LC_ALL=C pg_controldata` for the stopped source. The standby
                                  is promoted only after it has proved that nothing is missing.
                                maxLength: 10000
                                nullable: true
                                type: string
                              handover:
                                description: |-
                                  For a planned move: the token in `status.handover` of the demoted source. The standby is promoted only after it has proved
                                  that nothing is missing.
                                maxLength: 500
                                nullable: true
                                type: string
                                x-kubernetes-validations:
                                - message: handover must be the token in status.handover of the retired source, which begins with pgherd1-
                                  rule: self.startsWith('pgherd1-')
                              reached:
                                description: |-
                                  After a disaster: the time that the standby must have reached, usually `status.standby.reachedTime`. Later commits are kept too
                                  if the source's archive has them. The time needs a zone.
                                maxLength: 50
                                nullable: true
                                type: string
                                x-kubernetes-validations:
                                - message: reached must be a time with a zone, such as 2026-11-22T02:00:00Z; status.standby.reachedTime shows how far the standby is
                                  rule: self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]+)? ?(Z|UTC|GMT|[+-][0-9]{2}(:?[0-9]{2})?)$')
                            type: object
                            x-kubernetes-validations:
                            - message: give exactly one of reached, after a disaster, and handover or controlData, for a planned move
                              rule: '[has(self.reached), has(self.handover), has(self.controlData)].filter(x, x).size() == 1'
                        type: object
                      time:
                        description: |-
                          The last commit at or before this time. It needs a zone: RFC 3339, or as PostgreSQL prints and logs it, such as
                          `2026-11-22 02:00:00.5+00` or `2026-11-22 02:00:00.5 UTC`.
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: time must be RFC 3339 with a zone, such as 2026-11-22T02:00:00Z, or as PostgreSQL prints it, such as 2026-11-22 02:00:00+00 or 2026-11-22 02:00:00 UTC
                          rule: self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]+)? ?(Z|UTC|GMT|[+-][0-9]{2}(:?[0-9]{2})?)$')
                    type: object
                    x-kubernetes-validations:
                    - message: give exactly one of time, lsn, name, immediate and standby
                      rule: '[has(self.time), has(self.lsn), has(self.name), has(self.immediate), has(self.standby)].filter(x, x).size() == 1'
                  timeline:
                    description: |-
                      The timeline whose history is followed. Default: the one that was being written at target.time, and for other targets the
                      present one. An earlier one undoes a restore: what came after its target is in the archive still.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                required:
                - id
                type: object
                x-kubernetes-validations:
                - message: 'each restore needs its own id: set a new restore.id together with the other changes'
                  rule: self.id != oldSelf.id || self == oldSelf
                - message: 'restore.target cannot be standby: a standby is a new cluster with bootstrap.recovery'
                  rule: '!has(self.target) || !has(self.target.standby)'
              retired:
                description: |-
                  If true, the cluster stops for good, so that its standby can take over without loss. It needs `instances: 0`. The primary serves
                  until its archive has caught up. Once `status.handover` shows the token, this field can't be removed.
                nullable: true
                type: boolean
              roleNamespaces:
                description: |-
                  Other namespaces whose PostgresRoles may name this cluster. Each of them reaches only its own roles and databases. Removing a
                  namespace drops nothing. Default: none.
                items:
                  maxLength: 63
                  minLength: 1
                  type: string
                maxItems: 500
                nullable: true
                type: array
                x-kubernetes-list-type: set
                x-kubernetes-validations:
                - message: 'roleNamespaces must be names of namespaces, without wildcards: list each of them'
                  rule: self.all(name, name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'))
              roles:
                description: |-
                  Roles and their databases. Each role gets a Secret with its connection details. If no role owns a database, a
                  new cluster gets the role and database `app`. A role can also be declared separately, as a PostgresRole.
                items:
                  description: A role of a cluster, with what only somebody who may edit the cluster can give.
                  properties:
                    bypassrls:
                      description: Whether the role bypasses row-level security. Removing `true` revokes that.
                      nullable: true
                      type: boolean
                    connectionLimit:
                      description: The most connections that the role may have at a time. -1 means no limit.
                      format: int32
                      maximum: 262143.0
                      minimum: -1.0
                      nullable: true
                      type: integer
                    createdb:
                      description: Whether it may create databases. Removing `true` revokes that.
                      nullable: true
                      type: boolean
                    createrole:
                      description: Whether it may create roles. Removing `true` revokes that.
                      nullable: true
                      type: boolean
                    databases:
                      description: |-
                        The role's databases. A missing database is created, with this role as its owner. Removing an entry revokes what its
                        `access` has granted. It drops nothing, and an owner keeps its database.
                      items:
                        description: A database that a role works in.
                        properties:
                          access:
                            description: |-
                              What the role may do in the database. `Owner`: it owns the database. `Connect`: it can connect to another role's database
                              and gets a Secret for it, but no rights on its tables. `ReadOnly`: it can also read all tables of that
                              database, including those that the owner creates later. `ReadWrite`: it can also change their rows. On tables
                              of extensions and privileged roles, it gets no more rights than the database's owner has. Default: `Owner`.
                            enum:
                            - Owner
                            - Connect
                            - ReadOnly
                            - ReadWrite
                            nullable: true
                            type: string
                          connectionLimit:
                            description: The most connections that the database accepts at a time. -1 means no limit.
                            format: int32
                            maximum: 262143.0
                            minimum: -1.0
                            nullable: true
                            type: integer
                          encoding:
                            description: 'Encoding of a new database. Default: the cluster''s.'
                            maxLength: 63
                            minLength: 1
                            nullable: true
                            type: string
                          extensions:
                            description: Extensions to create in the database, along with those that they depend on.
                            items:
                              description: An extension of a database.
                              properties:
                                name:
                                  description: Its name, as in `CREATE EXTENSION`. The image must have it.
                                  maxLength: 63
                                  minLength: 1
                                  type: string
                                schema:
                                  description: 'The schema for the extension''s objects. Default: the extension''s own choice, usually `public`.'
                                  maxLength: 63
                                  minLength: 1
                                  nullable: true
                                  type: string
                                version:
                                  description: |-
                                    The version to install or update to. Default: a new extension gets the image's default version, and an installed
                                    one keeps its version.
                                  maxLength: 63
                                  minLength: 1
                                  nullable: true
                                  type: string
                              required:
                              - name
                              type: object
                            maxItems: 50
                            nullable: true
                            type: array
                            x-kubernetes-list-map-keys:
                            - name
                            x-kubernetes-list-type: map
                          locale:
                            description: 'Locale of a new database. Default: the cluster''s.'
                            maxLength: 63
                            minLength: 1
                            nullable: true
                            type: string
                          localeProvider:
                            description: |-
                              Which library sorts and compares text. `libc`: the image's C library. `icu`: the ICU library. `builtin`: PostgreSQL
                              itself, from version 17 on.
                            enum:
                            - libc
                            - icu
                            - builtin
                            nullable: true
                            type: string
                          name:
                            description: The database's name.
                            maxLength: 63
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: 'name must be a database of your own, without line breaks or tabs: not postgres, template0 or template1'
                              rule: '!(self in [''postgres'',''template0'',''template1'']) && !self.contains(''\n'') && !self.contains(''\r'') && !self.contains(''\t'')'
                          schemas:
                            description: Schemas that are created in it, and belong to the role.
                            items:
                              maxLength: 63
                              minLength: 1
                              type: string
                            maxItems: 50
                            nullable: true
                            type: array
                        required:
                        - name
                        type: object
                        x-kubernetes-validations:
                        - message: 'extensions, schemas, connectionLimit, encoding and locale need access Owner: set them at the role that owns the database'
                          rule: '!has(self.access) || self.access == ''Owner'' || !(has(self.extensions) || has(self.schemas) || has(self.connectionLimit) || has(self.encoding) || has(self.locale) || has(self.localeProvider))'
                      maxItems: 50
                      nullable: true
                      type: array
                      x-kubernetes-list-map-keys:
                      - name
                      x-kubernetes-list-type: map
                    inRoles:
                      description: Roles that this role is a member of. Removing one ends that membership. Memberships that were granted by hand stay.
                      items:
                        maxLength: 63
                        minLength: 1
                        type: string
                      maxItems: 50
                      nullable: true
                      type: array
                      x-kubernetes-validations:
                      - message: inRoles must be names without line breaks
                        rule: self.all(r, !r.contains('\n') && !r.contains('\r'))
                    login:
                      description: 'Whether it may log in. Default: true for a new role. Removing `true` locks only a role that was locked by hand before.'
                      nullable: true
                      type: boolean
                    name:
                      description: The role's name in PostgreSQL. `postgres` lets the superuser log in over the network, by the password of `passwordSecretRef`.
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: name must not have line breaks or tabs
                        rule: '!self.contains(''\n'') && !self.contains(''\r'') && !self.contains(''\t'')'
                    passwordPolicy:
                      description: |-
                        Who controls the password. `Managed`: pgherd replaces any password that is not the Secret's, within ten minutes and
                        on each new primary. `External`: another tool, such as Vault, rotates it in PostgreSQL. pgherd then sets the
                        Secret's password only while the role has none, and does not update the Secret. Default: `Managed`.
                      enum:
                      - Managed
                      - External
                      nullable: true
                      type: string
                    passwordSecretRef:
                      description: |-
                        A Secret whose key `password` has the password, not a hash. It may be created later. A change takes effect
                        within a minute. Default: pgherd generates a password.
                      nullable: true
                      properties:
                        name:
                          description: The object's name.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                    replication:
                      description: Whether the role may open replication connections, as tools for change data capture do. Removing `true` revokes that.
                      nullable: true
                      type: boolean
                    secret:
                      description: |-
                        Where the role's connection Secrets lead, and which further keys they have. With this field, or with a relay, they also get the key
                        `direct-uri`, which leads through neither a pooler nor the relay.
                      nullable: true
                      properties:
                        extraKeys:
                          additionalProperties:
                            type: string
                          description: |-
                            Further keys, such as `DATABASE_URL: "{uri}&connect_timeout=5"`. A placeholder names another key of the Secret.
                            `{username-escaped}`, `{password-escaped}` and `{dbname-escaped}` are escaped for a URI, and `{{` is a literal brace.
                          maxProperties: 50
                          nullable: true
                          type: object
                        via:
                          description: |-
                            Where the keys of a connection Secret lead. `Primary`: directly to the instances. `Pooler`: to `spec.pooler`, and the keys for readers to
                            `spec.replicaPooler`, as soon as that pooler is ready. Default: to the instances. With `spec.relay`, the keys for writers lead
                            through the relay, except with `Primary`.
                          enum:
                          - Primary
                          - Pooler
                          nullable: true
                          type: string
                      type: object
                    superuser:
                      description: Whether it is a superuser. Removing `true` revokes that.
                      nullable: true
                      type: boolean
                    validUntil:
                      description: When the password expires, in RFC 3339, or `infinity` for never.
                      maxLength: 64
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: validUntil must be RFC 3339 with a zone, such as 2027-01-01T00:00:00Z, or infinity
                        rule: self == 'infinity' || self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]+)?(Z|[+-][0-9]{2}:[0-9]{2})$')
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: 'name must not be pgherd_replication, public, none or begin with pg_: these names are reserved'
                    rule: '!self.name.startsWith(''pg_'') && self.name != ''pgherd_replication'' && self.name != ''public'' && self.name != ''none'''
                  - message: 'the role postgres needs passwordSecretRef: with it the superuser may log in over TLS'
                    rule: self.name != 'postgres' || has(self.passwordSecretRef)
                  - message: 'secret needs a role that can log in: remove secret, or login: false'
                    rule: '!has(self.secret) || !has(self.login) || self.login'
                  - message: 'the pooler admits no superuser and no role with replication: remove secret.via'
                    rule: '!has(self.secret) || !has(self.secret.via) || self.secret.via != ''Pooler'' || !(self.name == ''postgres'' || (has(self.superuser) && self.superuser) || (has(self.replication) && self.replication))'
                maxItems: 200
                nullable: true
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              runAs:
                description: |-
                  The user and the group of all pods. They can't be changed once the cluster has its database. Default: 10001, and
                  65532 for Jobs. On OpenShift, the platform assigns them.
                nullable: true
                properties:
                  group:
                    description: 'The group''s ID, which also owns the volumes. Default: the same number as `user`.'
                    format: int64
                    maximum: 2147483647.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  user:
                    description: The user's ID. PostgreSQL does not run as root.
                    format: int64
                    maximum: 2147483647.0
                    minimum: 1.0
                    type: integer
                required:
                - user
                type: object
              scripts:
                description: SQL scripts. They run in this order, after the roles, databases and extensions have been created.
                items:
                  description: A file of SQL statements. It runs on the primary, as one transaction.
                  properties:
                    configMapKeyRef:
                      description: The key of a ConfigMap that holds the SQL.
                      nullable: true
                      properties:
                        key:
                          description: The key.
                          maxLength: 253
                          minLength: 1
                          type: string
                        name:
                          description: The object's name.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - key
                      - name
                      type: object
                    database:
                      description: |-
                        The database to run it in. Default: the first database that a role of `spec.roles` owns, or else `app`. Once the script was
                        tried, it stays with that database.
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      type: string
                    name:
                      description: The database remembers by this name that the script has run. A script with a new name runs again.
                      maxLength: 40
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: name must have small letters, digits and '-'
                        rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                    role:
                      description: |-
                        The role that the script logs in as. `postgres` is the superuser. Default: the role that owned the database when the script first
                        ran.
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      type: string
                    run:
                      description: |-
                        When a script runs: `Once`, `OnChange` (again whenever its text changes), or `EachCopy` (in a cluster that is made with
                        `bootstrap.recovery`, before any client can connect). Default: `Once`.
                      enum:
                      - Once
                      - OnChange
                      - EachCopy
                      nullable: true
                      type: string
                    secretKeyRef:
                      description: The key of a Secret that holds the SQL. The status never shows any of its text.
                      nullable: true
                      properties:
                        key:
                          description: The key.
                          maxLength: 253
                          minLength: 1
                          type: string
                        name:
                          description: The object's name.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - key
                      - name
                      type: object
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: set exactly one of secretKeyRef and configMapKeyRef
                    rule: has(self.secretKeyRef) != has(self.configMapKeyRef)
                maxItems: 50
                nullable: true
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              serviceAccount:
                description: Settings of the ServiceAccounts of the instances and the backup Jobs.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations that give the pods a cloud role for the object store, such as `eks.amazonaws.com/role-arn`.
                    maxProperties: 50
                    nullable: true
                    type: object
                  name:
                    description: |-
                      An existing ServiceAccount for the instances and all Jobs, for example one that a cloud already trusts. pgherd gives it the rights
                      that the pods need. Default: pgherd creates `<cluster>-instance` and `<cluster>-backup`.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: name must be the name of a ServiceAccount
                      rule: self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')
                type: object
                x-kubernetes-validations:
                - message: 'pgherd does not change a ServiceAccount that name refers to: remove annotations, and annotate that account yourself'
                  rule: '!has(self.name) || !has(self.annotations)'
              services:
                description: |-
                  Settings of the Services for clients, such as a load balancer. Default: they can be reached only inside
                  Kubernetes.
                nullable: true
                properties:
                  maxReplicaLag:
                    description: |-
                      A replica whose data is older than this, such as 30s, leaves `NAME-ro` and `NAME-r` until its lag has fallen to half of that.
                      Sessions that are open stay. If all replicas are that far behind, `NAME-ro` refuses connections. Default: no limit.
                    maxLength: 7
                    minLength: 2
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: maxReplicaLag must be a duration of at least one second, such as 30s
                      rule: self.matches('^[1-9][0-9]{0,5}(s|m|h)$')
                  r:
                    description: '`NAME-r`, which leads to any instance.'
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: 'Annotations, such as `external-dns.alpha.kubernetes.io/hostname: db.example.com`.'
                        maxProperties: 50
                        nullable: true
                        type: object
                      externalTrafficPolicy:
                        description: |-
                          How traffic from outside reaches PostgreSQL. `Cluster`: through any node, and PostgreSQL sees the node's address.
                          `Local`: only through the instance's node, and PostgreSQL sees the client's address, so `pgHba` rules can use it.
                          Default: `Cluster`.
                        enum:
                        - Cluster
                        - Local
                        nullable: true
                        type: string
                      loadBalancerClass:
                        description: |-
                          The class of the load balancer. Set it together with the type, because an existing load balancer keeps its
                          class.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      loadBalancerSourceRanges:
                        description: The addresses that may connect, such as 203.0.113.0/24, if the load balancer supports that.
                        items:
                          maxLength: 60
                          type: string
                        maxItems: 100
                        nullable: true
                        type: array
                        x-kubernetes-validations:
                        - message: loadBalancerSourceRanges must be CIDRs such as 203.0.113.0/24
                          rule: self.all(range, isCIDR(range))
                      type:
                        description: |-
                          The type of the Service. `ClusterIP`: it can be reached only inside Kubernetes. `NodePort`: also through a port of
                          each node. `LoadBalancer`: also through a load balancer. Default: `ClusterIP`.
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        nullable: true
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: 'loadBalancerClass and loadBalancerSourceRanges need type: LoadBalancer'
                      rule: (has(self.type) && self.type == 'LoadBalancer') || (!has(self.loadBalancerClass) && !has(self.loadBalancerSourceRanges))
                    - message: 'externalTrafficPolicy needs type: LoadBalancer or NodePort'
                      rule: '!has(self.externalTrafficPolicy) || (has(self.type) && self.type != ''ClusterIP'')'
                  ro:
                    description: '`NAME-ro`, which leads to replicas.'
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: 'Annotations, such as `external-dns.alpha.kubernetes.io/hostname: db.example.com`.'
                        maxProperties: 50
                        nullable: true
                        type: object
                      externalTrafficPolicy:
                        description: |-
                          How traffic from outside reaches PostgreSQL. `Cluster`: through any node, and PostgreSQL sees the node's address.
                          `Local`: only through the instance's node, and PostgreSQL sees the client's address, so `pgHba` rules can use it.
                          Default: `Cluster`.
                        enum:
                        - Cluster
                        - Local
                        nullable: true
                        type: string
                      loadBalancerClass:
                        description: |-
                          The class of the load balancer. Set it together with the type, because an existing load balancer keeps its
                          class.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      loadBalancerSourceRanges:
                        description: The addresses that may connect, such as 203.0.113.0/24, if the load balancer supports that.
                        items:
                          maxLength: 60
                          type: string
                        maxItems: 100
                        nullable: true
                        type: array
                        x-kubernetes-validations:
                        - message: loadBalancerSourceRanges must be CIDRs such as 203.0.113.0/24
                          rule: self.all(range, isCIDR(range))
                      type:
                        description: |-
                          The type of the Service. `ClusterIP`: it can be reached only inside Kubernetes. `NodePort`: also through a port of
                          each node. `LoadBalancer`: also through a load balancer. Default: `ClusterIP`.
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        nullable: true
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: 'loadBalancerClass and loadBalancerSourceRanges need type: LoadBalancer'
                      rule: (has(self.type) && self.type == 'LoadBalancer') || (!has(self.loadBalancerClass) && !has(self.loadBalancerSourceRanges))
                    - message: 'externalTrafficPolicy needs type: LoadBalancer or NodePort'
                      rule: '!has(self.externalTrafficPolicy) || (has(self.type) && self.type != ''ClusterIP'')'
                  rw:
                    description: '`NAME-rw`, which leads to the primary.'
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: 'Annotations, such as `external-dns.alpha.kubernetes.io/hostname: db.example.com`.'
                        maxProperties: 50
                        nullable: true
                        type: object
                      externalTrafficPolicy:
                        description: |-
                          How traffic from outside reaches PostgreSQL. `Cluster`: through any node, and PostgreSQL sees the node's address.
                          `Local`: only through the instance's node, and PostgreSQL sees the client's address, so `pgHba` rules can use it.
                          Default: `Cluster`.
                        enum:
                        - Cluster
                        - Local
                        nullable: true
                        type: string
                      loadBalancerClass:
                        description: |-
                          The class of the load balancer. Set it together with the type, because an existing load balancer keeps its
                          class.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      loadBalancerSourceRanges:
                        description: The addresses that may connect, such as 203.0.113.0/24, if the load balancer supports that.
                        items:
                          maxLength: 60
                          type: string
                        maxItems: 100
                        nullable: true
                        type: array
                        x-kubernetes-validations:
                        - message: loadBalancerSourceRanges must be CIDRs such as 203.0.113.0/24
                          rule: self.all(range, isCIDR(range))
                      type:
                        description: |-
                          The type of the Service. `ClusterIP`: it can be reached only inside Kubernetes. `NodePort`: also through a port of
                          each node. `LoadBalancer`: also through a load balancer. Default: `ClusterIP`.
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        nullable: true
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: 'loadBalancerClass and loadBalancerSourceRanges need type: LoadBalancer'
                      rule: (has(self.type) && self.type == 'LoadBalancer') || (!has(self.loadBalancerClass) && !has(self.loadBalancerSourceRanges))
                    - message: 'externalTrafficPolicy needs type: LoadBalancer or NodePort'
                      rule: '!has(self.externalTrafficPolicy) || (has(self.type) && self.type != ''ClusterIP'')'
                type: object
              storage:
                description: |-
                  The volume of each instance. Changing the storage class rebuilds the instances one by one on new volumes, and
                  deletes the old volumes.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations for the volume claims. Existing claims follow a change.
                    maxProperties: 50
                    nullable: true
                    type: object
                  autoGrow:
                    description: |-
                      Enlarges the volumes by a quarter when one is 80% full, and doubles them if that happens again within a day.
                      Default: they stay at `size`.
                    nullable: true
                    properties:
                      maxSize:
                        description: The size beyond which the volumes don't grow, such as 200Gi.
                        maxLength: 32
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: maxSize must be a positive quantity such as 200Gi
                          rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                    required:
                    - maxSize
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels for the volume claims. Existing claims follow a change.
                    maxProperties: 50
                    nullable: true
                    type: object
                  size:
                    description: |-
                      The size of the volume, such as 10Gi. Volumes grow if their storage class allows it, and never shrink. If they
                      can't get this size, the condition `InstancesCurrent` says so, and you can set the size back.
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: size must be a positive quantity such as 10Gi
                      rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                  storageClassName:
                    description: |-
                      The storage class. Default: new volumes get the default class of Kubernetes, and existing volumes keep their
                      class.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  volumeAttributesClassName:
                    description: |-
                      The VolumeAttributesClass, which sets properties such as IOPS. Existing volumes get it too, without a restart. If
                      you remove the field, they keep their class. Default: none.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - size
                type: object
              suspend:
                description: |-
                  If true, the operator does not fail over, and changes nothing but the replicas that commits wait for. PostgreSQL keeps running.
                  Requests by annotation are carried out once this is removed. Backups and test restores go on, but retention deletes nothing and the mirror pauses.
                  This field counts even while the rest of the spec is invalid.
                nullable: true
                type: boolean
              synchronous:
                description: 'Whether a commit waits for replicas. Default: mode `Preferred` with one replica, so a failover loses no commit.'
                nullable: true
                properties:
                  mode:
                    description: |-
                      `Preferred`: a commit waits until `replicas` replicas have it, or as many as are left. A failover never loses a
                      commit, so it waits for a primary that has written alone. `Required`: a commit waits for `replicas` replicas,
                      however long that takes. `Off`: commits don't wait for replicas, so a failover can lose the newest ones.
                    enum:
                    - 'Off'
                    - Preferred
                    - Required
                    type: string
                  replicas:
                    description: 'How many replicas must have a commit on disk. Default: 1.'
                    format: int64
                    maximum: 99.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                required:
                - mode
                type: object
              tls:
                description: Encryption of connections, and certificates.
                nullable: true
                properties:
                  altNames:
                    description: |-
                      Further names and addresses for the server's certificate, such as db.example.com. The addresses of load
                      balancers in `services` are added automatically.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 50
                    nullable: true
                    type: array
                    x-kubernetes-validations:
                    - message: altNames must be DNS names in small letters, or IP addresses
                      rule: self.all(name, isIP(name) || name.matches('^([*][.])?[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))
                  clientCaSecretRef:
                    description: |-
                      A Secret whose `ca.crt` has further CAs for clients that a `pgHba` rule admits by `cert`. Their certificates
                      can't log in as pgherd's internal roles.
                    nullable: true
                    properties:
                      name:
                        description: The object's name.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  mode:
                    description: |-
                      Whether clients need TLS. `Required`: a client without TLS is refused. `Optional`: it may log in with its password,
                      and its traffic can be read on the network. Replication always uses TLS. Default: `Required`.
                    enum:
                    - Required
                    - Optional
                    nullable: true
                    type: string
                  secretRef:
                    description: |-
                      A Secret with your own server certificate, in the keys that cert-manager writes: `tls.crt`, `tls.key` and
                      `ca.crt`. It must be valid for `*.<cluster>-pods`, `<cluster>-rw` and `<cluster>-ro`, each followed by
                      `.<namespace>.svc`. Default: a certificate from the cluster's own CA.
                    nullable: true
                    properties:
                      name:
                        description: The object's name.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                type: object
              tolerations:
                description: Taints that instances and Jobs tolerate.
                items:
                  properties:
                    effect:
                      type: string
                    key:
                      type: string
                    operator:
                      type: string
                    tolerationSeconds:
                      format: int64
                      type: integer
                    value:
                      type: string
                  type: object
                nullable: true
                type: array
              topologySpreadConstraints:
                description: Spreading over zones or nodes. A constraint without `labelSelector` counts the cluster's own instances.
                items:
                  properties:
                    labelSelector:
                      properties:
                        matchExpressions:
                          items:
                            properties:
                              key:
                                type: string
                              operator:
                                type: string
                              values:
                                items:
                                  type: string
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                          type: array
                        matchLabels:
                          additionalProperties:
                            type: string
                          type: object
                      type: object
                    matchLabelKeys:
                      items:
                        type: string
                      type: array
                    maxSkew:
                      format: int32
                      type: integer
                    minDomains:
                      format: int32
                      type: integer
                    nodeAffinityPolicy:
                      type: string
                    nodeTaintsPolicy:
                      type: string
                    topologyKey:
                      type: string
                    whenUnsatisfiable:
                      type: string
                  required:
                  - maxSkew
                  - topologyKey
                  - whenUnsatisfiable
                  type: object
                nullable: true
                type: array
              updates:
                description: 'When instances restart for a change that needs it. Default: at once, the replicas one by one and the primary last.'
                nullable: true
                properties:
                  majorVersion:
                    description: |-
                      Allows raising `version` to another major version. `InPlace`: pg_upgrade checks the data while the cluster serves.
                      Then the primary stops, upgrades its data and serves again, and the replicas follow. Default: a new major version is
                      refused.
                    enum:
                    - InPlace
                    nullable: true
                    type: string
                  primaryMethod:
                    description: |-
                      `KeepData`: pgherd switches over if that loses nothing. A primary with rows in unlogged tables, or with a logical slot of which no
                      replica has a usable copy, restarts in place instead, which pauses writes for longer. `Switchover`: pgherd always switches over.
                    enum:
                    - KeepData
                    - Switchover
                    nullable: true
                    type: string
                  strategy:
                    description: |-
                      `Automatic`: pgherd restarts the replicas one by one, and then the primary, as `primaryMethod` says. `Supervised`: it restarts the replicas, and the
                      primary waits for the annotation `pgherd.dev/switchover: any` (a single instance for `pgherd.dev/restart: now`). `OnDelete`: an instance restarts when somebody
                      deletes its pod.
                    enum:
                    - Automatic
                    - Supervised
                    - OnDelete
                    nullable: true
                    type: string
                  windows:
                    description: |-
                      Maintenance windows. Restarts begin only inside one, and are then finished even if it closes. Failovers, drains
                      and `pgherd.dev/restart: now` don't wait for a window. Default: at any time.
                    items:
                      description: A time that comes again and again.
                      properties:
                        duration:
                          description: How long the window stays open, such as 90m or 4h.
                          maxLength: 5
                          type: string
                          x-kubernetes-validations:
                          - message: duration must be a whole number with m or h, such as 90m or 4h
                            rule: self.matches('^[1-9][0-9]{0,3}[mh]$')
                        schedule:
                          description: 'When the window opens, as a cron expression with five fields: minute, hour, day of month, month, day of week.'
                          maxLength: 200
                          minLength: 6
                          type: string
                        timeZone:
                          description: 'IANA time zone, such as Europe/Berlin. Default: UTC.'
                          maxLength: 64
                          minLength: 1
                          nullable: true
                          type: string
                      required:
                      - duration
                      - schedule
                      type: object
                    maxItems: 20
                    nullable: true
                    type: array
                type: object
              version:
                description: |-
                  The major version of PostgreSQL. The operator chooses the image for it. Default: 17, or the version of the
                  Backup that the cluster is restored from.
                format: int64
                maximum: 19.0
                minimum: 15.0
                nullable: true
                type: integer
              walStorage:
                description: |-
                  A separate volume for each instance's write-ahead log (WAL), so that WAL can't fill the data volume. It can be
                  added later, but not removed. Default: WAL is on the data volume.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations for the volume claims. Existing claims follow a change.
                    maxProperties: 50
                    nullable: true
                    type: object
                  autoGrow:
                    description: |-
                      Enlarges the volumes by a quarter when one is 80% full, and doubles them if that happens again within a day.
                      Default: they stay at `size`.
                    nullable: true
                    properties:
                      maxSize:
                        description: The size beyond which the volumes don't grow, such as 200Gi.
                        maxLength: 32
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: maxSize must be a positive quantity such as 200Gi
                          rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                    required:
                    - maxSize
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels for the volume claims. Existing claims follow a change.
                    maxProperties: 50
                    nullable: true
                    type: object
                  size:
                    description: |-
                      The size of the volume, such as 10Gi. Volumes grow if their storage class allows it, and never shrink. If they
                      can't get this size, the condition `InstancesCurrent` says so, and you can set the size back.
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: size must be a positive quantity such as 10Gi
                      rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                  storageClassName:
                    description: |-
                      The storage class. Default: new volumes get the default class of Kubernetes, and existing volumes keep their
                      class.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  volumeAttributesClassName:
                    description: |-
                      The VolumeAttributesClass, which sets properties such as IOPS. Existing volumes get it too, without a restart. If
                      you remove the field, they keep their class. Default: none.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - size
                type: object
            required:
            - instances
            - storage
            type: object
            x-kubernetes-validations:
            - message: 'synchronous.replicas must be less than instances: the primary is not one of its own replicas. For one instance, remove synchronous or set its mode to "Off"'
              rule: '!has(self.synchronous) || self.synchronous.mode == ''Off'' || self.instances == 0 || (has(self.synchronous.replicas) ? self.synchronous.replicas : 1) < self.instances'
            - message: 'relay cannot be combined with an address in postgresql.pgHba, because PostgreSQL sees only the relay''s address: write address: all, and name the clients in networkPolicy.clients'
              rule: '!has(self.relay) || !has(self.postgresql) || !has(self.postgresql.pgHba) || self.postgresql.pgHba.all(rule, rule.address == ''all'')'
            - message: 'relay cannot be combined with outsideReplica.address, because PostgreSQL sees only the relay''s address: remove the address, and name it in networkPolicy.clients'
              rule: '!has(self.relay) || !has(self.outsideReplica) || !has(self.outsideReplica.address)'
            - message: restore needs backup.objectStore, which the cluster is restored from
              rule: '!has(self.restore) || has(self.backup)'
            - message: 'walStorage cannot be removed: the instances have their WAL there; for a cluster without it restore a backup into a new one'
              rule: '!has(oldSelf.walStorage) || has(self.walStorage)'
            - message: 'bootstrap.recovery.keepFor can only be set when the cluster is created: the operator deletes a cluster that has it'
              rule: '!(has(self.bootstrap) && has(self.bootstrap.recovery) && has(self.bootstrap.recovery.keepFor)) || (has(oldSelf.bootstrap) && has(oldSelf.bootstrap.recovery) && has(oldSelf.bootstrap.recovery.keepFor))'
            - message: 'bootstrap.recovery.keepFor needs deletionPolicy: Delete. To keep the copy, remove bootstrap'
              rule: '!(has(self.bootstrap) && has(self.bootstrap.recovery) && has(self.bootstrap.recovery.keepFor)) || (has(self.deletionPolicy) && self.deletionPolicy == ''Delete'')'
            - message: bootstrap.recovery.keepFor cannot be combined with backup. To keep the copy, remove bootstrap
              rule: '!(has(self.bootstrap) && has(self.bootstrap.recovery) && has(self.bootstrap.recovery.keepFor)) || !has(self.backup)'
            - message: 'a standby cannot have scripts with run: EachCopy, because they would mask its data at the promotion: remove those scripts'
              rule: '!(has(self.bootstrap) && has(self.bootstrap.recovery) && has(self.bootstrap.recovery.target) && has(self.bootstrap.recovery.target.standby)) || !has(self.scripts) || self.scripts.all(script, !has(script.run) || script.run != ''EachCopy'')'
            - message: 'retired needs instances: 0, and backup.objectStore, from which the standby gets the WAL'
              rule: '!has(self.retired) || !self.retired || (self.instances == 0 && has(self.backup))'
            - message: 'backup.restoreOnCreate cannot be combined with bootstrap.recovery: when the cluster has its database, remove bootstrap and add restoreOnCreate'
              rule: '!(has(self.backup) && has(self.backup.restoreOnCreate) && self.backup.restoreOnCreate != ''Never'' && has(self.bootstrap) && has(self.bootstrap.recovery))'
          status:
            default:
              observedGeneration: -1
            description: The state of the cluster, as the operator last saw it.
            nullable: true
            properties:
              appSecret:
                description: 'The Secret by which applications connect: user, password, host, port, dbname and uri.'
                nullable: true
                type: string
              attention:
                description: |-
                  Status words for problems that can exist while the cluster is Ready. They are the reasons of conditions such as
                  `Archiving`, `BackupHealthy`, `VolumesHaveRoom` and `InstancesCurrent`, whose messages say more. Absent if there
                  is no such problem.
                nullable: true
                type: string
              backup:
                description: What can be restored from the object store; absent without one.
                nullable: true
                properties:
                  archiveLagBytes:
                    description: Roughly how many bytes of WAL are not archived yet. Absent below 256 MiB. The metric has the exact value.
                    format: int64
                    nullable: true
                    type: integer
                  backups:
                    description: How many backups recover to the end of the archive; 0 if none does, absent if that is not known.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  earliestBackup:
                    description: The id of that backup in the store.
                    nullable: true
                    type: string
                  earliestLsn:
                    description: The earliest WAL position that can be restored, such as 0/3000060.
                    nullable: true
                    type: string
                  earliestTime:
                    description: |-
                      The earliest time that can be restored, RFC 3339. It is the end of the oldest backup after which the archive has
                      no gap.
                    format: date-time
                    nullable: true
                    type: string
                  gapCount:
                    description: How many WAL files are missing.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  gaps:
                    description: WAL files that are missing after a backup. A long list is cut short. `earliestTime` lies after them.
                    items:
                      type: string
                    type: array
                  lastArchiveFailure:
                    description: The last error of archiving, even if archiving works again.
                    nullable: true
                    properties:
                      at:
                        description: When it was first seen, RFC 3339.
                        format: date-time
                        type: string
                      message:
                        description: The error message.
                        type: string
                    required:
                    - at
                    - message
                    type: object
                  latestLsn:
                    description: The latest position to restore to.
                    nullable: true
                    type: string
                  latestTime:
                    description: The latest time that the archive is known to reach, RFC 3339. It stands still while nothing is written.
                    format: date-time
                    nullable: true
                    type: string
                  mirror:
                    description: What can be restored from `spec.backup.mirror`.
                    nullable: true
                    properties:
                      backups:
                        description: How many backups lie between these times. Absent until a run has succeeded.
                        format: int64
                        maximum: 4294967295.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      credentialsExpireAt:
                        description: When the mirror's SAS token expires.
                        nullable: true
                        type: string
                      deadline:
                        description: The mirror counts as behind from this time on. Each run that leaves no gap moves it.
                        nullable: true
                        type: string
                      destination:
                        description: The cluster's folder in the mirror.
                        nullable: true
                        type: string
                      earliestTime:
                        description: The earliest time that can be restored from the mirror.
                        nullable: true
                        type: string
                      error:
                        description: Why the last run failed, or why no run can start.
                        nullable: true
                        type: string
                      failures:
                        description: How many runs in a row have failed.
                        format: int64
                        maximum: 4294967295.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      gapCount:
                        description: How many WAL files are missing after the newest backup. `latestTime` lies before them.
                        format: int64
                        maximum: 4294967295.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      job:
                        description: The Job of the last run.
                        nullable: true
                        type: string
                      lastRunTime:
                        description: When the last run ended.
                        nullable: true
                        type: string
                      latestTime:
                        description: The latest time that can be restored from the mirror.
                        nullable: true
                        type: string
                      ranFor:
                        description: A hash of the settings of the last run. Other settings start a run at once.
                        nullable: true
                        type: string
                    type: object
                type: object
              caReplacement:
                description: The last replacement of the cluster's CA.
                nullable: true
                properties:
                  message:
                    description: What it is waiting for.
                    nullable: true
                    type: string
                  name:
                    description: The name that the annotation `pgherd.dev/replace-ca` has given to it.
                    type: string
                  phase:
                    description: |-
                      `Publishing` (both CAs become trusted), `AwaitingConfirmation` (give both to your clients), `Reissuing` (the certificates
                      change), `Withdrawing` (the old CA and its sessions end) or `Completed`.
                    type: string
                required:
                - name
                - phase
                type: object
              certificates:
                description: When each certificate and CA of the cluster expires.
                items:
                  description: A certificate or a CA that the cluster uses.
                  properties:
                    expiresAt:
                      description: When it expires. If the key holds several CAs, this is when the last of them expires.
                      type: string
                    key:
                      description: Its key in that Secret.
                      type: string
                    secret:
                      description: The Secret that holds it.
                      type: string
                  required:
                  - expiresAt
                  - key
                  - secret
                  type: object
                type: array
              changes:
                description: The planned change that runs now, and those that wait for it. Absent while none runs.
                nullable: true
                properties:
                  running:
                    description: '`Hibernation`, `Restore`, `VolumeChange`, `Rollout`, `Upgrade`, `Migration` or `Retirement`.'
                    type: string
                  waiting:
                    description: The changes that wait for it. The condition `ChangesProceed` says until when.
                    items:
                      type: string
                    type: array
                required:
                - running
                type: object
              conditions:
                description: |-
                  Conditions; `kubectl wait --for=condition=Ready` uses them. `Ready`: all instances serve as the spec asks. `PrimaryAvailable`: writes
                  are possible, whatever the replicas do.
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
              earlierFailovers:
                description: Up to nine changes of the primary before `lastFailover`, newest first.
                items:
                  description: An earlier change of the primary.
                  properties:
                    at:
                      description: When it was decided, RFC 3339.
                      type: string
                    cause:
                      description: What happened to the old primary's pod.
                      nullable: true
                      type: string
                    divergentBytes:
                      description: How much WAL the old primary had that never became part of the cluster's history.
                      format: int64
                      nullable: true
                      type: integer
                    forced:
                      description: True if a user forced the promotion.
                      nullable: true
                      type: boolean
                    from:
                      description: The old primary's pod.
                      type: string
                    lossUnknown:
                      description: True if nobody could tell whether commits were lost, as in `lastFailover`.
                      nullable: true
                      type: boolean
                    planned:
                      description: True for a switchover.
                      nullable: true
                      type: boolean
                    possibleLossBytes:
                      description: How much WAL may have been lost, as in `lastFailover`.
                      format: int64
                      nullable: true
                      type: integer
                    reason:
                      description: Why the old primary was replaced.
                      type: string
                    to:
                      description: The new primary's pod.
                      type: string
                    withoutWritesAtLeast:
                      description: True if that is only a lower bound, as in `lastFailover`.
                      nullable: true
                      type: boolean
                    withoutWritesMs:
                      description: For how long no commit worked, in milliseconds.
                      format: int64
                      nullable: true
                      type: integer
                  required:
                  - at
                  - from
                  - reason
                  - to
                  type: object
                type: array
              earlierRestore:
                description: The last completed restore in place, while `restore` shows a later request.
                nullable: true
                properties:
                  backup:
                    description: The Backup that was made of the restored cluster.
                    nullable: true
                    type: string
                  backupId:
                    description: The backup that is restored.
                    nullable: true
                    type: string
                  completedAt:
                    description: When the restored primary served, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  differences:
                    description: What may be wrong with the restored data, or differs from its source; one sentence each.
                    items:
                      type: string
                    type: array
                  failedAttempts:
                    description: How many attempts have failed or were interrupted so far.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  id:
                    description: '`spec.restore.id`.'
                    type: string
                  lastError:
                    description: The error of the last attempt that failed.
                    nullable: true
                    type: string
                  lastTransaction:
                    description: The commit time of the last transaction that was replayed, as PostgreSQL says it; absent where it replayed none.
                    nullable: true
                    type: string
                  lsn:
                    description: The position that recovery reached, such as 0/3000060.
                    nullable: true
                    type: string
                  message:
                    description: What is waited for, or why it is refused or has failed.
                    nullable: true
                    type: string
                  phase:
                    description: |-
                      `Checking` (the cluster serves), `Refused` (it can't be done; the cluster serves), `Stopping`, `Restoring`, `Completed`,
                      `Failed` (it was given up, and the cluster returns to the data from before), or `Ignored` (the id was used before, or is from before the cluster was made).
                    type: string
                  pod:
                    description: The pod that restores, and is the primary then.
                    nullable: true
                    type: string
                  sourceTimeline:
                    description: The timeline on which the recovery ended, and from which `timeline` branches off.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  startedAt:
                    description: When the primary was asked to stop, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  timeline:
                    description: The timeline that the restore began.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                required:
                - id
                - phase
                type: object
              effective:
                description: The values in effect, including defaults.
                nullable: true
                properties:
                  deletionPolicy:
                    description: |-
                      The policy that applies if the cluster is deleted now. It is `Delete` for as long as any volume would be deleted
                      with it. Absent means `Retain`.
                    enum:
                    - Retain
                    - Delete
                    - Forbid
                    type: string
                  image:
                    description: The image that instances run.
                    type: string
                  objectStorePrefix:
                    description: Prefix of the keys in the object store; absent without a store.
                    nullable: true
                    type: string
                  replicaSource:
                    description: Which copy a new replica is built from.
                    enum:
                    - Auto
                    - Backup
                    - Instance
                    type: string
                  synchronousMode:
                    description: '`Off`, `Preferred` or `Required`.'
                    enum:
                    - 'Off'
                    - Preferred
                    - Required
                    type: string
                  synchronousReplicas:
                    description: How many replicas a commit waits for, or is to wait for where there are so many; 0 in mode `Off`.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                required:
                - image
                - replicaSource
                - synchronousMode
                - synchronousReplicas
                type: object
              election:
                description: Which instances have answered in a failover that is not decided yet.
                nullable: true
                properties:
                  answered:
                    description: The instances that have answered, the one furthest ahead first. One that still receives WAL has no `lsn`.
                    items:
                      description: A replica that stood for election.
                      properties:
                        lsn:
                          description: What it had received, such as 0/3000060.
                          nullable: true
                          type: string
                        pod:
                          description: The pod.
                          type: string
                        timeline:
                          description: Its timeline.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          nullable: true
                          type: integer
                        why:
                          description: Why it was chosen or not.
                          type: string
                      required:
                      - pod
                      - why
                      type: object
                    type: array
                  missing:
                    description: The pods that have not answered, among the old primary and the replicas that confirm commits.
                    items:
                      type: string
                    type: array
                type: object
              endpoint:
                description: Where clients connect for writing.
                nullable: true
                type: string
              handover:
                description: The token of a demoted cluster, for `promote.handover` of its standby. It is not a secret.
                nullable: true
                type: string
              hibernatedInstances:
                description: How many instances a hibernated cluster had.
                format: int64
                maximum: 4294967295.0
                minimum: 0.0
                nullable: true
                type: integer
              instances:
                description: Instances that exist.
                format: int64
                maximum: 4294967295.0
                minimum: 0.0
                type: integer
              lastBackup:
                description: The newest restorable backup.
                nullable: true
                properties:
                  completedAt:
                    description: When it was complete, RFC 3339.
                    format: date-time
                    type: string
                  name:
                    description: The Backup object.
                    type: string
                required:
                - completedAt
                - name
                type: object
              lastFailover:
                description: The last failover, and how it was decided.
                nullable: true
                properties:
                  at:
                    description: When it was decided, RFC 3339.
                    type: string
                  candidates:
                    description: The instances that could have become primary, and why each was chosen or not.
                    items:
                      description: A replica that stood for election.
                      properties:
                        lsn:
                          description: What it had received, such as 0/3000060.
                          nullable: true
                          type: string
                        pod:
                          description: The pod.
                          type: string
                        timeline:
                          description: Its timeline.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          nullable: true
                          type: integer
                        why:
                          description: Why it was chosen or not.
                          type: string
                      required:
                      - pod
                      - why
                      type: object
                    type: array
                  cause:
                    description: 'What happened to the old primary''s pod, where Kubernetes shows it: deleted, evicted, out of memory.'
                    nullable: true
                    type: string
                  detectMs:
                    description: The time from the first sign of the failure, or from the beginning of a clean stop, until the failover began, in milliseconds.
                    format: int64
                    type: integer
                  divergentBytes:
                    description: |-
                      WAL of the old primary that never became part of the cluster's history, as it reported when it came back. It is 0 if a loss was
                      possible, but that WAL had no commit.
                    format: int64
                    nullable: true
                    type: integer
                  emptied:
                    description: The first unlogged tables and sequences that the change of the primary has emptied. Absent if that is not known.
                    items:
                      type: string
                    nullable: true
                    type: array
                  forced:
                    description: |-
                      True if somebody forced the promotion although too few instances had answered. Commits that only the missing
                      ones had may be lost.
                    nullable: true
                    type: boolean
                  from:
                    description: The old primary's pod.
                    type: string
                  lossUnknown:
                    description: |-
                      True if nobody can tell whether commits were lost, because the Lease was new or the object store did not answer.
                      `possibleLossBytes` is then one page of WAL, and no estimate.
                    nullable: true
                    type: boolean
                  planned:
                    description: True for a switchover.
                    nullable: true
                    type: boolean
                  possibleLossBytes:
                    description: |-
                      Without synchronous replicas: an estimate of how many bytes of the old primary's WAL the new one may lack. It
                      assumes that the old primary wrote at twice its fastest pace of the last minute, from its last report until it
                      was stopped. `divergentBytes` has the true figure once it is back. 0 means that nothing can be missing.
                    format: int64
                    type: integer
                  promoteMs:
                    description: The time until the new primary took writes, in milliseconds.
                    format: int64
                    type: integer
                  reason:
                    description: Why the old primary was replaced.
                    type: string
                  routeMs:
                    description: The time until `<cluster>-rw` led to the new primary, in milliseconds.
                    format: int64
                    type: integer
                  sealMs:
                    description: The time until enough replicas had stopped following the old primary, in milliseconds.
                    format: int64
                    type: integer
                  term:
                    description: The term that the new primary began.
                    format: int64
                    minimum: 0.0
                    type: integer
                  to:
                    description: The new primary's pod.
                    type: string
                  withoutWritesAtLeast:
                    description: True if `withoutWritesMs` is only a lower bound, because no operator saw the outage begin.
                    nullable: true
                    type: boolean
                  withoutWritesMs:
                    description: From the last sign that commits worked until they worked again, in milliseconds. Absent until then.
                    format: int64
                    nullable: true
                    type: integer
                required:
                - at
                - candidates
                - detectMs
                - from
                - possibleLossBytes
                - promoteMs
                - reason
                - routeMs
                - sealMs
                - term
                - to
                type: object
              logicalSlots:
                description: The logical replication slots of the primary, and whether they would survive a failover. A lost slot stays listed for a day.
                items:
                  description: A logical replication slot. A replica is in neither of the two lists while it is not known whether it has a copy.
                  properties:
                    copiedTo:
                      description: The replicas that have a usable copy. The slot survives if one of them becomes the primary.
                      items:
                        type: string
                      type: array
                    lost:
                      description: True if the primary no longer has the slot, or PostgreSQL has invalidated it.
                      type: boolean
                    lostAt:
                      description: When a slot of this name was last lost, RFC 3339. It stays for a day, also if the consumer has created the slot again.
                      format: date-time
                      nullable: true
                      type: string
                    message:
                      description: Why the slot is lost or at risk, and what helps.
                      nullable: true
                      type: string
                    missingOn:
                      description: The replicas that have no usable copy. The slot is lost if one of them becomes the primary.
                      items:
                        type: string
                      type: array
                    name:
                      description: The slot's name.
                      type: string
                    term:
                      description: The last term in which the primary had the slot.
                      format: int64
                      minimum: 0.0
                      type: integer
                  required:
                  - name
                  - term
                  type: object
                type: array
              members:
                description: The state of each instance.
                items:
                  description: An instance.
                  properties:
                    blockingPid:
                      description: 'On a replica whose replay stands still: the client''s process that the replay waits for.'
                      format: int32
                      nullable: true
                      type: integer
                    checksumFailures:
                      description: How often a page on its volume has failed its checksum. The count stays until the instance is rebuilt.
                      format: int64
                      nullable: true
                      type: integer
                    divergent:
                      description: WAL that it had as an earlier primary and that never became part of the cluster's history.
                      nullable: true
                      properties:
                        bytes:
                          description: How much that is, in bytes.
                          format: int64
                          type: integer
                        error:
                          description: Why it could not be kept.
                          nullable: true
                          type: string
                        fromLsn:
                          description: Where the history parted, such as 0/3000060.
                          type: string
                        keptAt:
                          description: The object store's prefix under which it is kept; absent if it is not kept.
                          nullable: true
                          type: string
                        timeline:
                          description: The timeline that was left.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        toLsn:
                          description: Where the WAL ended.
                          type: string
                      required:
                      - bytes
                      - fromLsn
                      - timeline
                      - toLsn
                      type: object
                    lagBytes:
                      description: How much WAL that was when `lagSeconds` was renewed. Absent while `lagSeconds` is 0.
                      format: int64
                      nullable: true
                      type: integer
                    lagSeconds:
                      description: |-
                        On a replica: the age of the oldest change that it has not replayed. 0 means less than five seconds. It is renewed when it has
                        changed by a quarter.
                      format: int64
                      nullable: true
                      type: integer
                    lastFence:
                      description: The last time that its PostgreSQL was killed because the instance had not renewed the Lease in time.
                      nullable: true
                      properties:
                        at:
                          description: When it happened, RFC 3339.
                          format: date-time
                          type: string
                        message:
                          description: What happened.
                          type: string
                      required:
                      - at
                      - message
                      type: object
                    lastKill:
                      description: The last time that its PostgreSQL ended because one of its processes was killed.
                      nullable: true
                      properties:
                        at:
                          description: When it happened, RFC 3339.
                          format: date-time
                          type: string
                        message:
                          description: What happened.
                          type: string
                      required:
                      - at
                      - message
                      type: object
                    lastRepair:
                      description: The last time that it had to restore pgherd's own roles and their rights.
                      nullable: true
                      properties:
                        at:
                          description: When it happened, RFC 3339.
                          format: date-time
                          type: string
                        message:
                          description: What happened.
                          type: string
                      required:
                      - at
                      - message
                      type: object
                    lastSlowReset:
                      description: The last time that the poolers closed many of their connections to it, because clients had changed `search_path`.
                      nullable: true
                      properties:
                        at:
                          description: When it happened, RFC 3339.
                          format: date-time
                          type: string
                        message:
                          description: What happened.
                          type: string
                      required:
                      - at
                      - message
                      type: object
                    lockHolder:
                      description: 'With the word `SessionsBlocked`: the client''s session that holds up the others. Absent if no client does, or if it is unsafe to end it.'
                      nullable: true
                      properties:
                        backendStart:
                          description: Its `backend_start`, RFC 3339.
                          type: string
                        pid:
                          description: Its process.
                          format: int32
                          type: integer
                        transactionStart:
                          description: Its `xact_start`, RFC 3339. Absent if it is in no transaction.
                          nullable: true
                          type: string
                      required:
                      - backendStart
                      - pid
                      type: object
                    member:
                      description: An id of the instance's data directory. It changes when the data is copied again or rewound.
                      nullable: true
                      type: string
                    message:
                      description: What it waits for or what failed.
                      nullable: true
                      type: string
                    node:
                      description: The node.
                      nullable: true
                      type: string
                    phase:
                      description: A status word for what the instance is doing.
                      type: string
                    pod:
                      description: The pod.
                      type: string
                    progress:
                      description: How far a copy, a restore, the replay of WAL or a clean stop is. Renewed at most every five seconds.
                      nullable: true
                      properties:
                        at:
                          description: When this was measured, RFC 3339.
                          format: date-time
                          type: string
                        bytesDone:
                          description: Bytes copied, replayed from WAL by a restore, or written by the checkpoint of a stop or a switchover.
                          format: int64
                          nullable: true
                          type: integer
                        percent:
                          description: The same in percent of the estimated size; absent once the copy has outgrown the estimate.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          nullable: true
                          type: integer
                        replayedLsn:
                          description: Up to where WAL is replayed, such as 0/3000060.
                          nullable: true
                          type: string
                        secondsLeft:
                          description: The copy's remaining time at its recent pace.
                          format: int64
                          nullable: true
                          type: integer
                      required:
                      - at
                      type: object
                    role:
                      description: '`primary`, `replica` or `unknown`.'
                      type: string
                    source:
                      description: How its data directory was made, and why so; absent if it has always been there.
                      nullable: true
                      properties:
                        copyBytes:
                          description: Size of the copy in bytes.
                          format: int64
                          nullable: true
                          type: integer
                        differences:
                          description: 'Where the cluster was made of data from elsewhere: what is other than there, and what helps.'
                          items:
                            type: string
                          type: array
                        from:
                          description: The backup's id or the pod.
                          type: string
                        reason:
                          description: The decision in one sentence, with its numbers.
                          type: string
                        source:
                          description: '`backup`, `instance`, `rewind`, `upgrade`, `initdb`, `recovery`, `import` or `standby`.'
                          type: string
                        tookMs:
                          description: How long it took, in milliseconds.
                          format: int64
                          nullable: true
                          type: integer
                        walBytes:
                          description: WAL replayed after the copy, in bytes.
                          format: int64
                          nullable: true
                          type: integer
                      required:
                      - from
                      - reason
                      - source
                      type: object
                    timeline:
                      description: Its timeline.
                      format: int64
                      maximum: 4294967295.0
                      minimum: 0.0
                      nullable: true
                      type: integer
                    volume:
                      description: The file system of its volume.
                      nullable: true
                      properties:
                        sizeBytes:
                          description: Its size in bytes.
                          format: int64
                          type: integer
                        usedPercent:
                          description: The part that PostgreSQL can no longer write to, in percent.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                      required:
                      - sizeBytes
                      - usedPercent
                      type: object
                    volumeNearlyFull:
                      description: True if one of its volumes is nearly full.
                      type: boolean
                    voter:
                      description: True if the instance counts when commits are confirmed and when a new primary is chosen.
                      type: boolean
                    vouchesForTerm:
                      description: It promises not to take part in a failover against the primary of this term, which can't reach the API server.
                      format: int64
                      minimum: 0.0
                      nullable: true
                      type: integer
                    walVolume:
                      description: The file system of its WAL volume.
                      nullable: true
                      properties:
                        sizeBytes:
                          description: Its size in bytes.
                          format: int64
                          type: integer
                        usedPercent:
                          description: The part that PostgreSQL can no longer write to, in percent.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                      required:
                      - sizeBytes
                      - usedPercent
                      type: object
                  required:
                  - phase
                  - pod
                  - role
                  type: object
                type: array
              migration:
                description: The progress of `spec.migration`.
                nullable: true
                properties:
                  allowsVerifyCa:
                    description: '`sslmode=verify-ca` in the Secret has its usual meaning, so the server''s name is not checked.'
                    type: boolean
                  cluster:
                    description: The PostgresCluster that databases came from, whose clients come here.
                    nullable: true
                    type: string
                  connectionSecret:
                    description: The Secret that says how the other server is reached.
                    nullable: true
                    type: string
                  differences:
                    description: |-
                      The settings, rights and data that were not copied or are not the same here. Read this before you move the
                      writes. It includes the `obstacles`.
                    items:
                      type: string
                    type: array
                  endedAt:
                    description: When the phase became `Completed` or `Cancelled`.
                    format: date-time
                    nullable: true
                    type: string
                  error:
                    description: Why the last move has failed, or why changes were lost. It does not pass by itself.
                    nullable: true
                    type: string
                  extraPauseSeconds:
                    description: By how many whole seconds the data that logical replication does not carry would lengthen the pause, as the last dry run has measured.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  failing:
                    description: The migration has begun, but it can't go on until you correct what `message` names.
                    type: boolean
                  formerServerWrites:
                    description: The tables that clients have written on the server that should only follow. The other server lacks these writes.
                    nullable: true
                    type: string
                  hasWayBack:
                    description: Whether the writes can go back to the source after they have moved here.
                    nullable: true
                    type: boolean
                  ignoredForceAttempt:
                    description: '`force` was set with this `attempt` before the copy began. It may be left from an earlier migration, so it has no effect.'
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  lagBytes:
                    description: The WAL that the following server has yet to apply, in bytes, and rounded down.
                    format: int64
                    nullable: true
                    type: integer
                  message:
                    description: What the migration is waiting for, or what blocks it.
                    nullable: true
                    type: string
                  moves:
                    description: The last ten cutovers. The newest is the last one.
                    items:
                      description: One cutover.
                      properties:
                        at:
                          description: When the operator learned of it.
                          format: date-time
                          type: string
                        missing:
                          description: The move was forced, and this may be missing.
                          nullable: true
                          type: string
                        pauseMilliseconds:
                          description: How long both servers were closed, if that is known.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          nullable: true
                          type: integer
                        to:
                          description: The server that took the writes afterwards.
                          enum:
                          - Source
                          - Here
                          type: string
                      required:
                      - at
                      - to
                      type: object
                    type: array
                  observedGeneration:
                    description: The generation of the spec that the last step has followed.
                    format: int64
                    nullable: true
                    type: integer
                  obstacles:
                    description: What blocks the first copy or the cutover until you act. In each entry, every line after the first is a command.
                    items:
                      type: string
                    type: array
                  phase:
                    description: |-
                      `Pending`, `Refused` (nothing was changed, or it needs your help), `Copying`, `Following` (this cluster has all
                      the data, and takes no writes), `Leading` (this cluster takes the writes), `Completed` (finished, with the
                      writes here) or `Cancelled` (finished, with the writes on the old server; this cluster keeps a copy).
                    type: string
                  sourceWalBytes:
                    description: 'With a login that is no superuser: the WAL that the source keeps for this cluster, in bytes, and rounded down.'
                    format: int64
                    nullable: true
                    type: integer
                  tables:
                    description: How far the copy and the comparison are.
                    nullable: true
                    properties:
                      compared:
                        description: Those that need no further comparison before the cutover.
                        format: int64
                        maximum: 4294967295.0
                        minimum: 0.0
                        type: integer
                      copied:
                        description: Those whose first copy has ended.
                        format: int64
                        maximum: 4294967295.0
                        minimum: 0.0
                        type: integer
                      total:
                        description: The tables whose changes are replicated.
                        format: int64
                        maximum: 4294967295.0
                        minimum: 0.0
                        type: integer
                    required:
                    - compared
                    - copied
                    - total
                    type: object
                required:
                - phase
                type: object
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                nullable: true
                type: integer
              operations:
                description: The long changes that are under way, and the last five of each kind that have ended. The oldest comes first.
                items:
                  description: A long change of the cluster.
                  properties:
                    blockers:
                      description: What keeps the operation from going on.
                      items:
                        description: Something that keeps an operation from going on.
                        properties:
                          commands:
                            description: The commands or SQL statements that help, one in each entry.
                            items:
                              type: string
                            type: array
                          consent:
                            description: The annotation with which you can accept a loss instead, as `KEY=VALUE`. `kubectl pgherd accept` writes it.
                            nullable: true
                            type: string
                          message:
                            description: What is in the way.
                            type: string
                          reason:
                            description: A status word.
                            type: string
                        required:
                        - message
                        - reason
                        type: object
                      type: array
                    endedAt:
                      description: When it ended, RFC 3339.
                      format: date-time
                      nullable: true
                      type: string
                    from:
                      description: 'What the operation replaces or reads: the old primary, the old data directory, the old major version, or the source.'
                      nullable: true
                      type: string
                    id:
                      description: It stays the same from the beginning of the operation to its end.
                      type: string
                    kind:
                      description: '`Switchover`, `Rollout`, `Rebuild`, `Restore`, `DatabaseRestore`, `Undo`, `Take`, `Upgrade`, `Migration` or `CaReplacement`.'
                      type: string
                    phase:
                      description: |-
                        `Pending` or `Running`. At the end it is `Completed`, `Refused` (nothing was changed), `Failed`, or `Cancelled` (it is no
                        longer requested).
                      type: string
                    pod:
                      description: The instance that does the work. Its entry in `status.members` says how many bytes it has copied.
                      nullable: true
                      type: string
                    progress:
                      description: The present step, or the result.
                      nullable: true
                      type: string
                    startedAt:
                      description: When it was first seen, RFC 3339.
                      format: date-time
                      type: string
                    target:
                      description: What the operation is to reach, such as a pod, a time or a major version.
                      type: string
                  required:
                  - id
                  - kind
                  - phase
                  - startedAt
                  - target
                  type: object
                type: array
              operator:
                description: The operator that wrote this status.
                nullable: true
                properties:
                  lease:
                    description: The Lease that it renews while it runs, as `namespace/name`.
                    nullable: true
                    type: string
                  version:
                    description: Its version.
                    type: string
                required:
                - version
                type: object
              origin:
                description: Tells this cluster from others that were restored from the same database. A cluster that began empty has none.
                nullable: true
                type: string
              outsideReplica:
                description: 'With `spec.outsideReplica`: how far that replica has replayed. A standby has this only after its promotion.'
                nullable: true
                properties:
                  changedAt:
                    description: When the other fields last changed, RFC 3339. It is absent while the cluster is hibernated.
                    format: date-time
                    nullable: true
                    type: string
                  lagBytes:
                    description: The bytes of WAL that the primary has written and the replica has not replayed. It is absent while the replica is not connected.
                    format: int64
                    nullable: true
                    type: integer
                  replayLsn:
                    description: The WAL position that it has replayed, such as 0/3000060. It can be half a minute old.
                    nullable: true
                    type: string
                  state:
                    description: '`NeverConnected`, `Streaming`, `Stalled` (it is connected, and has replayed nothing of its WAL for a minute) or `Disconnected`.'
                    type: string
                required:
                - state
                type: object
              preference:
                description: What the operator remembers for `spec.primary`. The condition `PrimaryPlaced` says where the primary is, and why.
                nullable: true
                properties:
                  chosenByUser:
                    description: True if a user's switchover has made that pod the primary. The preference then leaves it there.
                    type: boolean
                  failures:
                    description: The nodes on which an instance has failed. A node is removed after a day without a failure.
                    items:
                      description: The recent failures of the instances on one node.
                      properties:
                        count:
                          description: How many failures there were.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        lastAt:
                          description: When the last one was noticed, RFC 3339.
                          format: date-time
                          type: string
                        node:
                          description: The node.
                          type: string
                      required:
                      - count
                      - lastAt
                      - node
                      type: object
                    type: array
                  node:
                    description: Its node.
                    nullable: true
                    type: string
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: The selector that was in force.
                    type: object
                  pod:
                    description: The pod that was last seen as the primary.
                    type: string
                  switchoverRequested:
                    description: True while a user's switchover away from that pod is under way.
                    type: boolean
                type: object
              primary:
                description: The pod of the primary.
                nullable: true
                type: string
              readyInstances:
                description: How many instances are ready, and how many are wanted, such as `3/3`.
                nullable: true
                type: string
              recovery:
                description: The result of `spec.bootstrap.recovery` or of `spec.backup.restoreOnCreate`.
                nullable: true
                properties:
                  completedAt:
                    description: When the cluster served, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  differences:
                    description: What may be wrong with the restored data, or differs from its source; one sentence each.
                    items:
                      type: string
                    type: array
                  from:
                    description: The backup's id, or the key of the archive that was imported.
                    type: string
                  lastTransaction:
                    description: The commit time of the last transaction that was replayed, as PostgreSQL says it; absent where it replayed none.
                    nullable: true
                    type: string
                  lsn:
                    description: The position that was reached, such as 0/3000060.
                    nullable: true
                    type: string
                  sourceTimeline:
                    description: The timeline on which the recovery ended, and from which `timeline` branches off.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  timeline:
                    description: The timeline that the restore began.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                required:
                - from
                type: object
              recoveryAdvancedAt:
                description: When the recovery of a copy with `keepFor` last advanced, RFC 3339. Absent once it has completed.
                format: date-time
                nullable: true
                type: string
              requests:
                description: For each annotation, the last request that was refused; for `pgherd.dev/rebuild` also one that was accepted.
                items:
                  description: The answer to a request by annotation.
                  properties:
                    annotation:
                      description: The annotation, such as `pgherd.dev/rebuild`.
                      type: string
                    at:
                      description: When it was answered, RFC 3339.
                      format: date-time
                      type: string
                    message:
                      description: What is done, or why not.
                      type: string
                    phase:
                      description: '`Accepted` or `Refused`.'
                      type: string
                    value:
                      description: Its value.
                      type: string
                  required:
                  - annotation
                  - at
                  - message
                  - phase
                  - value
                  type: object
                type: array
              restore:
                description: The last restore in place that was asked for, and what became of it.
                nullable: true
                properties:
                  backup:
                    description: The Backup that was made of the restored cluster.
                    nullable: true
                    type: string
                  backupId:
                    description: The backup that is restored.
                    nullable: true
                    type: string
                  completedAt:
                    description: When the restored primary served, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  differences:
                    description: What may be wrong with the restored data, or differs from its source; one sentence each.
                    items:
                      type: string
                    type: array
                  failedAttempts:
                    description: How many attempts have failed or were interrupted so far.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  id:
                    description: '`spec.restore.id`.'
                    type: string
                  lastError:
                    description: The error of the last attempt that failed.
                    nullable: true
                    type: string
                  lastTransaction:
                    description: The commit time of the last transaction that was replayed, as PostgreSQL says it; absent where it replayed none.
                    nullable: true
                    type: string
                  lsn:
                    description: The position that recovery reached, such as 0/3000060.
                    nullable: true
                    type: string
                  message:
                    description: What is waited for, or why it is refused or has failed.
                    nullable: true
                    type: string
                  phase:
                    description: |-
                      `Checking` (the cluster serves), `Refused` (it can't be done; the cluster serves), `Stopping`, `Restoring`, `Completed`,
                      `Failed` (it was given up, and the cluster returns to the data from before), or `Ignored` (the id was used before, or is from before the cluster was made).
                    type: string
                  pod:
                    description: The pod that restores, and is the primary then.
                    nullable: true
                    type: string
                  sourceTimeline:
                    description: The timeline on which the recovery ended, and from which `timeline` branches off.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  startedAt:
                    description: When the primary was asked to stop, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  timeline:
                    description: The timeline that the restore began.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                required:
                - id
                - phase
                type: object
              rollout:
                description: The progress of the last change that needed restarts.
                nullable: true
                properties:
                  generation:
                    description: The generation of the spec that it brings.
                    format: int64
                    type: integer
                  message:
                    description: What is next, what is waited for, or why it stopped.
                    nullable: true
                    type: string
                  phase:
                    description: |-
                      `Running`, `Pending` (it waits for a maintenance window, or for you), `Stopped` (it made no progress, and was
                      undone) or `Completed`.
                    type: string
                  refused:
                    description: 'The same fields as they were when a rollout stopped: they are not tried again before one of them changes.'
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  restartedAt:
                    description: The last restart that was asked for by the annotation `pgherd.dev/restart`, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  startedAt:
                    description: When the first instance restarted for it, RFC 3339; absent before and afterwards.
                    format: date-time
                    nullable: true
                    type: string
                  worked:
                    description: The fields of the spec that need a restart, as all instances ran with them after the last rollout that was completed.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  workedImage:
                    description: The PostgreSQL image of that time.
                    nullable: true
                    type: string
                required:
                - generation
                - phase
                type: object
              scripts:
                description: The database that each script of `spec.scripts` stays with.
                items:
                  description: Where a script runs.
                  properties:
                    database:
                      description: Its database. Only the script's own field `database` changes it.
                      type: string
                    name:
                      description: The script's name.
                      type: string
                  required:
                  - database
                  - name
                  type: object
                type: array
              selector:
                description: Label selector of the instances, for the scale subresource.
                nullable: true
                type: string
              shutdownCheckpoint:
                description: |-
                  With `outsideReplica` and no instances: the WAL position of the checkpoint with which the last primary has stopped cleanly. A
                  replica that has replayed this record has every commit.
                nullable: true
                type: string
              standby:
                description: How far a standby has followed its source, or where it was promoted.
                nullable: true
                properties:
                  backup:
                    description: The Backup that was made right after the promotion.
                    nullable: true
                    type: string
                  differences:
                    description: 'With only `from.connectionSecretRef`: what will be different from the source after the promotion.'
                    items:
                      type: string
                    type: array
                  formerServer:
                    description: 'After the promotion, while the spec has `from.connectionSecretRef` and instances run: what has become of that server.'
                    nullable: true
                    properties:
                      message:
                        description: The host that takes writes or is a replica, or why the state is unknown.
                        nullable: true
                        type: string
                      state:
                        description: |-
                          `TakesWrites`, `Replica`, `Gone` (no host answers), `Replaced` (this cluster or another database answers), or `Unknown` (the
                          Secret is gone, or a host refuses the login).
                        type: string
                    required:
                    - state
                    type: object
                  lagBytes:
                    description: |-
                      With only `from.connectionSecretRef`: the bytes of WAL that the source has written and that instance has not replayed. It is absent
                      while the source is unreachable.
                    format: int64
                    nullable: true
                    type: integer
                  lockouts:
                    description: 'With only `from.connectionSecretRef`: the source''s clients that the promotion would lock out. They don''t block it.'
                    items:
                      description: Clients of the source that the promoted cluster would refuse.
                      properties:
                        cause:
                          description: |-
                            `Password`: the role is declared with another password than it has. `Tls`: the role has sessions without TLS, although the source
                            offers it. `MaybeTls`: the source may have clients that can't use TLS, but pgherd has no proof.
                          type: string
                        message:
                          description: What was found, and the remedy.
                          type: string
                        role:
                          description: The role, if it is known.
                          nullable: true
                          type: string
                      required:
                      - cause
                      - message
                      type: object
                    type: array
                  phase:
                    description: '`Following`, `Promoting` or `Promoted`.'
                    type: string
                  reachedLsn:
                    description: The WAL position of that instance, such as 0/3000060.
                    nullable: true
                    type: string
                  reachedTime:
                    description: |-
                      The furthest instance has every commit that the source had acknowledged by this time, RFC 3339. It is the time of the last
                      replayed commit, so it stands still while the source is idle.
                    format: date-time
                    nullable: true
                    type: string
                  secondsAtRisk:
                    description: |-
                      With both: a promotion would now lose the commits of at most so many seconds, rounded down. While the standby follows the
                      archive, it also grows if the source is idle.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  systemId:
                    description: The system identifier of the database that it follows.
                    nullable: true
                    type: string
                  timeline:
                    description: The source's timeline at that position.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  via:
                    description: |-
                      With both `from.objectStore` and `from.connectionSecretRef`: `Stream` if an instance streams from the source, and otherwise
                      `Archive`. The condition `Standby` then says why.
                    nullable: true
                    type: string
                  wayBack:
                    description: 'With only `from.connectionSecretRef`: whether the source could follow this cluster after the promotion.'
                    nullable: true
                    properties:
                      obstacles:
                        description: What is missing, one sentence each. None of it blocks the promotion.
                        items:
                          type: string
                        type: array
                      ready:
                        description: No blocker was found. pgherd can't check whether the source reaches the cluster.
                        type: boolean
                      settings:
                        description: The settings that the source must raise, because a replica replays nothing with less than its primary has.
                        items:
                          description: A setting that is lower on the source than in this cluster.
                          properties:
                            name:
                              description: Its name, such as `max_wal_senders`.
                              type: string
                            needed:
                              description: The lowest value that works.
                              format: int64
                              type: integer
                            source:
                              description: Its value on the source.
                              format: int64
                              type: integer
                          required:
                          - name
                          - needed
                          - source
                          type: object
                        type: array
                    required:
                    - ready
                    type: object
                required:
                - phase
                type: object
              switchover:
                description: The last planned change of the primary that was asked for, or became necessary, and what became of it.
                nullable: true
                properties:
                  at:
                    description: When it reached this phase, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  message:
                    description: What is waited for, or why it was not done.
                    nullable: true
                    type: string
                  phase:
                    description: '`Waiting`, `Running`, `Refused`, `Withdrawn` or `Completed`.'
                    type: string
                  reason:
                    description: 'Why: somebody asked, a node is being drained, or the cluster is scaled down.'
                    type: string
                  target:
                    description: The pod that is to take over. Absent if pgherd chooses the best replica.
                    nullable: true
                    type: string
                required:
                - phase
                - reason
                type: object
              synchronous:
                description: What commits wait for now.
                nullable: true
                properties:
                  cancelledWaits:
                    description: Commits that were acknowledged although their wait was cancelled, since the primary started; they may be lost.
                    format: int64
                    nullable: true
                    type: integer
                  effective:
                    description: How many replicas an acknowledged commit is on now, at least.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  exempt:
                    description: |-
                      Roles and databases whose own `synchronous_commit` waits for no replica's disk: what they commit may be lost in a failover,
                      whatever the mode. The first ten; only where commits are to wait.
                    items:
                      type: string
                    type: array
                  mode:
                    description: '`Off`, `Preferred` or `Required`.'
                    enum:
                    - 'Off'
                    - Preferred
                    - Required
                    type: string
                  replicas:
                    description: How many replicas are asked for; 0 in mode `Off`.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                required:
                - effective
                - mode
                - replicas
                type: object
              systemId:
                description: The database system identifier.
                nullable: true
                type: string
              term:
                description: A number that grows each time a primary is chosen.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              timeline:
                description: The timeline that is written.
                format: int64
                maximum: 4294967295.0
                minimum: 0.0
                nullable: true
                type: integer
              unhealthySchedule:
                description: The BackupSchedule that the condition `SchedulesHealthy` is about.
                nullable: true
                type: string
              unusedExtensionImages:
                description: Extension images that were removed from the spec, and that no database uses. The next rollout takes them out of the pods.
                items:
                  type: string
                type: array
              upgrade:
                description: The last major upgrade that was asked for, and what became of it.
                nullable: true
                properties:
                  backup:
                    description: The first Backup of the upgraded data.
                    nullable: true
                    type: string
                  completedAt:
                    description: When it served again, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  from:
                    description: The old major version.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  generation:
                    description: The generation of the spec that asked for it.
                    format: int64
                    type: integer
                  image:
                    description: The image of that version.
                    nullable: true
                    type: string
                  kept:
                    description: |-
                      The pod that keeps the old version's data until you set the annotation `pgherd.dev/upgrade: accept`. Until then,
                      you can roll the upgrade back.
                    nullable: true
                    type: string
                  message:
                    description: What the upgrade is waiting for, what blocks it, or what you still have to do after it.
                    nullable: true
                    type: string
                  phase:
                    description: |-
                      `Pending`, `Checking` or `Refused` (the cluster serves with the version that it has), `Stopping`, `Upgrading`, `Starting`, `Completed`, `Failed` (the
                      cluster serves with the version that it had; the annotation `pgherd.dev/upgrade: retry` tries again), or `Cancelled` (the spec no longer asks for it).
                    type: string
                  requestedGeneration:
                    description: |-
                      The generation of the spec since which `version` asks for an upgrade or a rollback that has not happened yet. The annotation
                      `pgherd.dev/accept-loss` holds only for this request.
                    format: int64
                    nullable: true
                    type: integer
                  startedAt:
                    description: When the primary was asked to stop, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  version:
                    description: The new major version.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                required:
                - phase
                - version
                type: object
              version:
                description: PostgreSQL's version as the server says it.
                nullable: true
                type: string
              wantedInstances:
                description: How many instances are to serve. It is the second number of `readyInstances`.
                format: int64
                maximum: 4294967295.0
                minimum: 0.0
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: PostgresCluster
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name must be 1 to 40 characters of a-z, 0-9 and ''-'', beginning with a letter: pods and Services are named after it'
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$')
        - message: 'bootstrap cannot be changed or added once the cluster has its database: leave it out, or make a new cluster'
          rule: '!has(self.spec.bootstrap) || !has(oldSelf.status) || !has(oldSelf.status.systemId) || (has(oldSelf.spec.bootstrap) && self.spec.bootstrap == oldSelf.spec.bootstrap)'
        - message: 'bootstrap.recovery.target.standby cannot be removed before the promotion: set standby.promote, or delete the cluster'
          rule: '!(has(oldSelf.spec.bootstrap) && has(oldSelf.spec.bootstrap.recovery) && has(oldSelf.spec.bootstrap.recovery.target) && has(oldSelf.spec.bootstrap.recovery.target.standby)) || (has(self.spec.bootstrap) && has(self.spec.bootstrap.recovery) && has(self.spec.bootstrap.recovery.target) && has(self.spec.bootstrap.recovery.target.standby)) || (has(oldSelf.status) && has(oldSelf.status.systemId))'
        - message: 'bootstrap.recovery.target.standby cannot be added once the cluster has chosen a primary: create a new cluster'
          rule: '!(has(self.spec.bootstrap) && has(self.spec.bootstrap.recovery) && has(self.spec.bootstrap.recovery.target) && has(self.spec.bootstrap.recovery.target.standby)) || (has(oldSelf.spec.bootstrap) && has(oldSelf.spec.bootstrap.recovery) && has(oldSelf.spec.bootstrap.recovery.target) && has(oldSelf.spec.bootstrap.recovery.target.standby)) || !has(oldSelf.status) || !has(oldSelf.status.term)'
        - message: standby.promote cannot be removed, because the promotion has begun
          rule: '!(has(self.spec.bootstrap) && has(self.spec.bootstrap.recovery) && has(self.spec.bootstrap.recovery.target) && has(self.spec.bootstrap.recovery.target.standby)) || has(self.spec.bootstrap.recovery.target.standby.promote) || !has(oldSelf.status) || !has(oldSelf.status.standby) || oldSelf.status.standby.phase != ''Promoting'''
        - message: 'restore cannot be set on a standby: promote it first, or restore the source'
          rule: '!(has(oldSelf.spec.bootstrap) && has(oldSelf.spec.bootstrap.recovery) && has(oldSelf.spec.bootstrap.recovery.target) && has(oldSelf.spec.bootstrap.recovery.target.standby)) || (has(oldSelf.status) && has(oldSelf.status.systemId)) || !has(self.spec.restore) || (has(oldSelf.spec.restore) && self.spec.restore.id == oldSelf.spec.restore.id)'
        - message: 'retired cannot be removed once status.handover shows a token, because the standby may take writes by now: delete this cluster, and apply it as a standby'
          rule: '!has(oldSelf.status) || !has(oldSelf.status.handover) || (has(self.spec.retired) && self.spec.retired)'
        - message: 'runAs cannot be changed once the cluster has its database, because PostgreSQL opens only its own user''s files: restore a backup into a new cluster'
          rule: '!has(oldSelf.status) || !has(oldSelf.status.systemId) || (has(self.spec.runAs) ? has(oldSelf.spec.runAs) && self.spec.runAs == oldSelf.spec.runAs : !has(oldSelf.spec.runAs))'
        - message: 'migration.from cannot be changed once databases have begun to come over: remove migration first'
          rule: '!has(self.spec.migration) || !has(oldSelf.spec.migration) || self.spec.migration.from == oldSelf.spec.migration.from || !has(oldSelf.status) || !has(oldSelf.status.migration) || !(oldSelf.status.migration.phase in [''Copying'', ''Following'', ''Leading''])'
        - message: 'migration.rename, leaveOut.schemas and leaveOut.extensions cannot be changed once the schemas are copied: remove migration first, and begin again with a new cluster'
          rule: '!has(self.spec.migration) || !has(oldSelf.spec.migration) || !has(oldSelf.status) || !has(oldSelf.status.migration) || !(oldSelf.status.migration.phase in [''Copying'', ''Following'', ''Leading'']) || (!(has(oldSelf.spec.migration.rename) && has(oldSelf.spec.migration.rename.postgresDatabase)) || has(self.spec.migration.rename) && has(self.spec.migration.rename.postgresDatabase) && self.spec.migration.rename.postgresDatabase == oldSelf.spec.migration.rename.postgresDatabase) && (has(oldSelf.spec.migration.rename) && has(oldSelf.spec.migration.rename.postgresRole) ? has(self.spec.migration.rename) && has(self.spec.migration.rename.postgresRole) && self.spec.migration.rename.postgresRole == oldSelf.spec.migration.rename.postgresRole : !(has(self.spec.migration.rename) && has(self.spec.migration.rename.postgresRole))) && (has(oldSelf.spec.migration.leaveOut) && has(oldSelf.spec.migration.leaveOut.schemas) ? has(self.spec.migration.leaveOut) && has(self.spec.migration.leaveOut.schemas) && self.spec.migration.leaveOut.schemas == oldSelf.spec.migration.leaveOut.schemas : !(has(self.spec.migration.leaveOut) && has(self.spec.migration.leaveOut.schemas))) && (has(oldSelf.spec.migration.leaveOut) && has(oldSelf.spec.migration.leaveOut.extensions) ? has(self.spec.migration.leaveOut) && has(self.spec.migration.leaveOut.extensions) && self.spec.migration.leaveOut.extensions == oldSelf.spec.migration.leaveOut.extensions : !(has(self.spec.migration.leaveOut) && has(self.spec.migration.leaveOut.extensions)))'
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.instances
        statusReplicasPath: .status.instances
      status: {}
