# A database for a code forge that connects without TLS: `tls.mode: Optional` lets it log in with its password anyway.
# The spread constraint puts the three instances on three different nodes, if there are that many.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata: {name: forge}
spec:
  instances: 3
  storage: {size: 10Gi}
  resources: {requests: {cpu: 100m, memory: 512Mi}, limits: {memory: 1Gi}}
  tls: {mode: Optional}
  postgresql:
    parameters: {TimeZone: Europe/Berlin, max_connections: "200", hot_standby_feedback: "on"}
  topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule}
