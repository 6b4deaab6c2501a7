# Name of the PostgresCluster. Without it: the release's name.
nameOverride: ""
commonLabels: {}
commonAnnotations: {}

cluster:
  version: 17
  instances: 3
  storage:
    size: 10Gi
    # storageClassName: fast
  # Left out with one instance, which has no replica to wait for.
  synchronous:
    mode: Required
    replicas: 1
  # Any other field of a PostgresCluster's spec, as `kubectl explain postgrescluster.spec` shows them:
  # resources: {requests: {cpu: "1", memory: 2Gi}}
  # postgresql: {parameters: {work_mem: 16MB}}
  # networkPolicy: {clients: [{podSelector: {matchLabels: {app: shop}}}]}
  # backup:
  #   objectStore:
  #     endpoint: https://minio.minio.svc:9000
  #     bucket: backups
  #     credentialsSecretRef: {name: minio}

# Schedules by name; each becomes <cluster>-<name>. They need cluster.backup, and replace its automatic schedule.
schedules: {}
#  nightly: {schedule: "0 3 * * *", timeZone: Europe/Berlin, retention: {keepFor: 30d}}
