# A photo application on a home server, with an image of your own. The database and its extensions exist before the application starts.
# The superuser can log in over the network, for example from pgAdmin. A Prometheus Operator finds the instances.
# Create the Secrets `photos-db` and `photos-admin` with the key `password` first.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata: {name: photos}
spec:
  image: registry.example/postgres-with-vectors:17
  instances: 2
  storage: {size: 24Gi, storageClassName: local}
  postgresql:
    parameters: {shared_preload_libraries: pg_stat_statements, max_connections: "300", shared_buffers: 256MB}
  roles:
  - name: photos
    passwordSecretRef: {name: photos-db}
    databases:
    - name: photos
      extensions: [{name: pg_stat_statements}, {name: cube}]
  - {name: postgres, passwordSecretRef: {name: photos-admin}}
  monitoring: {podMonitor: true}
