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
          A role of a PostgresCluster in this namespace, its password and its databases. Whoever may make one reaches ordinary roles and their
          data, never a superuser.
        properties:
          spec:
            description: |-
              A role of a PostgresCluster in this namespace, its password and its databases. Whoever may make one reaches ordinary roles and their
              data, never a superuser.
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
              connectionLimit:
                description: 'How many connections it may have at a time; -1: as many as there are.'
                format: int32
                maximum: 262143.0
                minimum: -1.0
                nullable: true
                type: integer
              databases:
                description: Databases that the role works in. Those that are missing are created and belong to it. Removing one here drops nothing.
                items:
                  description: A database that a role works in.
                  properties:
                    access:
                      description: |-
                        What a role may do in a database. `Owner`: the database belongs to it. `ReadOnly`: it reads all tables of another role's database, and
                        those that its owner makes later. `ReadWrite`: it also changes their rows. On tables of extensions and of roles with special rights it
                        gets no more than the database's owner has. Default: `Owner`.
                      enum:
                      - Owner
                      - ReadOnly
                      - ReadWrite
                      nullable: true
                      type: string
                    connectionLimit:
                      description: 'How many connections it takes at a time; -1: as many as there are.'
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
                      description: Extensions that are created in it, with those that they need.
                      items:
                        description: An extension of a database.
                        properties:
                          name:
                            description: Its name, as in `CREATE EXTENSION`. The image must have it.
                            maxLength: 63
                            minLength: 1
                            type: string
                          schema:
                            description: 'The schema that its objects are made in. Default: its own choice, mostly public.'
                            maxLength: 63
                            minLength: 1
                            nullable: true
                            type: string
                          version:
                            description: 'It is brought to this version. Default: a new one gets the image''s, one that is there stays.'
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
                      description: 'Who knows the rules of a locale. `libc`: the image''s C library. `icu`: the ICU library. `builtin`: PostgreSQL itself, from 17 on.'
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
                  What becomes of a role when its object is deleted. `Retain`: it stays, with its databases and its Secret. `Delete`: it is dropped, and the
                  databases that it owns with all that is in them. Default: `Retain`.
                enum:
                - Retain
                - Delete
                nullable: true
                type: string
              inRoles:
                description: Roles that it is a member of. Others that it is a member of already stay.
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
                description: 'Whether it may log in. Default: true for a new role.'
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
                  Who keeps a role's password. `Managed`: pgherd replaces any password that is not the Secret's, within ten minutes and on each new primary.
                  `External`: something else rotates it in PostgreSQL, such as Vault. pgherd sets the Secret's password only while the role has none, and the
                  Secret does not follow a rotation. Default: `Managed`.
                enum:
                - Managed
                - External
                nullable: true
                type: string
              passwordSecretRef:
                description: Secret with the key `password` (not a hash), made before or after this; a change of it holds within a minute. Without it pgherd makes a password.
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
              validUntil:
                description: 'Its password holds until then, RFC 3339; `infinity`: for ever.'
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
              name:
                description: The role's name in PostgreSQL.
                nullable: true
                type: string
              observedGeneration:
                description: The generation of the spec that this status speaks of.
                format: int64
                nullable: true
                type: integer
              secrets:
                description: The Secrets, one a database.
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
