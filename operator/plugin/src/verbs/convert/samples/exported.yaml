# A cluster with the defaults that CloudNativePG fills in, inside the list that `kubectl get` prints.
apiVersion: v1
kind: List
items:
- apiVersion: postgresql.cnpg.io/v1
  kind: Cluster
  metadata: {name: wiki, generation: 3, resourceVersion: "812", labels: {team: docs}}
  status: {phase: Cluster in healthy state}
  spec:
    affinity: {podAntiAffinityType: preferred}
    bootstrap: {initdb: {database: app, encoding: UTF8, localeCType: C, localeCollate: C, owner: app}}
    enablePDB: true
    enableSuperuserAccess: false
    failoverDelay: 0
    imageName: postgres:17
    instances: 1
    maxSyncReplicas: 0
    minSyncReplicas: 0
    monitoring: {customQueriesConfigMap: [{key: queries, name: cnpg-default-monitoring}], enablePodMonitor: false}
    postgresUID: 26
    postgresql:
      parameters: {archive_mode: "on", full_page_writes: "on", log_destination: csvlog, shared_preload_libraries: "", wal_log_hints: "on"}
      syncReplicaElectionConstraint: {enabled: false}
    primaryUpdateStrategy: unsupervised
    replicationSlots: {updateInterval: 30}
    resources: {}
    storage: {resizeInUseVolumes: true, size: 1Gi}
    backup:
      target: prefer-standby
      barmanObjectStore:
        destinationPath: s3://backups/converted
        endpointURL: https://minio.minio.svc:9000
        endpointCA: {name: minio-ca, key: ca.crt}
        s3Credentials:
          accessKeyId: {name: minio, key: accessKeyId}
          secretAccessKey: {name: minio, key: secretAccessKey}
