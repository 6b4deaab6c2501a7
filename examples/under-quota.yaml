# A company's namespace. Its quota demands limits on every pod, including backup Jobs. Labels say which team pays.
# The pods reach Amazon S3 through an IAM role instead of keys. The priority class `database` must exist.
apiVersion: v1
kind: ResourceQuota
metadata: {name: team}
spec: {hard: {limits.cpu: "8", limits.memory: 16Gi, requests.cpu: "4", requests.memory: 8Gi}}
---
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata: {name: billing}
spec:
  instances: 2
  storage: {size: 10Gi}
  resources: {requests: {cpu: 250m, memory: 512Mi}, limits: {cpu: "1", memory: 1Gi}}
  inheritedMetadata:
    labels: {team: billing, cost-centre: "4711"}
    annotations: {sidecar.istio.io/inject: "false"}
  serviceAccount:
    annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::123456789012:role/billing"}
  priorityClassName: database
  topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule}
  backup:
    objectStore: {endpoint: "https://s3.eu-central-1.amazonaws.com", region: eu-central-1, bucket: billing-backups}
    resources: {limits: {cpu: "1", memory: 1Gi}}
