# Generated from crds/src by `make crds`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: postgresroles.pgherd.dev
spec:
  group: pgherd.dev
  names:
    categories:
    - pgherd
    kind: PostgresRole
    plural: postgresroles
    shortNames:
    - pgr
    singular: postgresrole
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.name
      name: Role
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.binding.name
      name: Secret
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
        description: |-
          A role of a PostgresCluster, with its password and its databases. Anybody who may create one can reach the data of the
          ordinary roles of the same namespace, but can't become a superuser.
        properties:
          spec:
            description: |-
              A role of a PostgresCluster, with its password and its databases. Anybody who may create one can reach the data of the
              ordinary roles of the same namespace, but can't become a superuser.
            properties:
              clusterRef:
                description: The cluster.
                properties:
                  name:
                    description: The cluster's name.
                    maxLength: 253
                    minLength: 1
                    type: string
                  namespace:
                    description: 'The cluster''s namespace. The cluster must list this object''s namespace in `spec.roleNamespaces`. Default: this object''s namespace.'
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: namespace must be the name of a namespace, with small letters, digits and '-'
                      rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                required:
                - name
                type: object
              connectionLimit:
                description: The most connections that the role may have at a time. -1 means no limit.
                format: int32
                maximum: 262143.0
                minimum: -1.0
                nullable: true
                type: integer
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
              deletionPolicy:
                description: |-
                  What happens to the role when this object is deleted. `Retain`: the role, its databases and its Secret stay.
                  `Delete`: the role is dropped, along with the databases that it owns and all their data. Default: `Retain`.
                enum:
                - Retain
                - Delete
                nullable: true
                type: string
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
                description: 'The role''s name in PostgreSQL. Default: the name of this object.'
                maxLength: 63
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: 'name must be an ordinary role, without line breaks or tabs: not postgres, pgherd_replication, public, none, or one that begins with pg_'
                  rule: '!self.startsWith(''pg_'') && !(self in [''postgres'',''pgherd_replication'',''public'',''none'']) && !self.contains(''\n'') && !self.contains(''\r'') && !self.contains(''\t'')'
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
              validUntil:
                description: When the password expires, in RFC 3339, or `infinity` for never.
                maxLength: 64
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: validUntil must be RFC 3339 with a zone, such as 2027-01-01T00:00:00Z, or infinity
                  rule: self == 'infinity' || self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]+)?(Z|[+-][0-9]{2}:[0-9]{2})$')
            required:
            - clusterRef
            type: object
            x-kubernetes-validations:
            - message: 'clusterRef and name cannot be changed: make another PostgresRole'
              rule: self.clusterRef == oldSelf.clusterRef && has(self.name) == has(oldSelf.name) && (!has(self.name) || self.name == oldSelf.name)
            - message: 'secret needs a role that can log in: remove secret, or login: false'
              rule: '!has(self.secret) || !has(self.login) || self.login'
          status:
            default:
              observedGeneration: -1
            description: What became of a role.
            nullable: true
            properties:
              binding:
                description: |-
                  The Secret with what its application needs to connect, where the Service Binding specification looks for it. A role with several databases has
                  a Secret for each: `secrets` names them.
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
              conditions:
                description: 'Conditions. `Ready`: role, password and databases are as the spec says.'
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
              name:
                description: The role's name in PostgreSQL.
                nullable: true
                type: string
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                nullable: true
                type: integer
              secrets:
                description: The role's Secrets, one for each database.
                items:
                  type: string
                type: array
            type: object
        required:
        - spec
        title: PostgresRole
        type: object
    served: true
    storage: true
    subresources:
      status: {}
