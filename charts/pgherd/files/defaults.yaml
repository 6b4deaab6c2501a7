# The image of the operator. It is also copied into every PostgreSQL pod by an init container and run by backup Jobs,
# so the nodes of those pods must be able to pull it.
image:
  repository: localhost/pgherd
  # Without a tag: the chart's appVersion.
  tag: dev
  pullPolicy: IfNotPresent
imagePullSecrets: []

# PostgreSQL image by major version, for clusters that give `spec.version`. Any image with the PostgreSQL server programs serves.
# Tags name the release, because a node never pulls a tag twice, and the system, because its C library sorts text.
# A change restarts no instance: clusters show RestartNeeded, or ImageKept for an older release or another system.
postgresImages:
  "15": docker.io/library/postgres:15.20-trixie
  "16": docker.io/library/postgres:16.16-trixie
  "17": docker.io/library/postgres:17.12-trixie
  "18": docker.io/library/postgres:18.7-trixie
  "19": docker.io/library/postgres:19.0-trixie

# Image with PgBouncer, for clusters with `spec.pooler`.
# The mode Transaction needs 1.26.2 or later (CVE-2026-145683). A change replaces the poolers' pods one by one.
poolerImage: ghcr.io/cloudnative-pg/pgbouncer:1.26.2

watch:
  # Namespaces with PostgresClusters. Empty: all. With a list, the operator gets Roles there instead of a ClusterRole.
  namespaces: []

crds:
  # Install and upgrade the custom resource definitions with this release.
  enabled: true
  # Leave them, and thereby every PostgresCluster, when the release is uninstalled.
  keep: true

# True: pods name no user and no groups, because OpenShift assigns them and refuses others. Auto: where the cluster has OpenShift's
# API. A PostgresCluster with data keeps the user that it was made with.
openshift: auto

# Refuses the deletion of PostgresClusters with `deletionPolicy: Forbid`, in the whole cluster. Auto: unless the release keeps to namespaces
# (watch.namespaces, and crds.enabled=false).
admissionPolicy:
  enabled: auto

rbac:
  create: true
  # Let the built-in roles admin, edit and view cover the custom resources.
  aggregateClusterRoles: true
  # False: the operator may not add containers to running pods, and major upgrades in place are refused.
  inPlaceUpgrades: true
  # True where the API server has OwnerReferencesPermissionEnforcement: changing an object's owner then needs the right to
  # delete it. Always so on OpenShift.
  ownerReferencesEnforced: false

serviceAccount:
  create: true
  # Without a name: the release's.
  name: ""
  annotations: {}

# Two: one leads, the other takes over when it is gone.
replicaCount: 2
# With more than one pod, a drain evicts only one of them at a time.
podDisruptionBudget:
  enabled: true
resources:
  requests:
    cpu: 20m
    memory: 64Mi
  limits:
    # Enough for two thousand clusters: the operator takes 40 MiB, and 0.4 MiB for each cluster.
    memory: 1Gi

# tracing's filter, such as info or info,pgherd=debug.
logLevel: info

nameOverride: ""
fullnameOverride: ""
namespaceOverride: ""
commonLabels: {}
commonAnnotations: {}
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
# Instead of the default, which prefers different nodes.
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""

monitoring:
  # A PodMonitor for the Prometheus operator: the operator's own metrics. Those of PostgreSQL are switched on by spec.monitoring of each cluster.
  podMonitorEnabled: false
  # Alerts, as a PrometheusRule.
  alertsEnabled: false
  # Where your people read pgherd's folder docs/. Each alert's runbook_url begins with it.
  docsUrl: ""
  # Labels of the PodMonitor and the alerts, by which a Prometheus chooses them, such as release: kube-prometheus-stack.
  labels: {}
  # A dashboard for Grafana, as a ConfigMap with the label grafana_dashboard: "1".
  dashboardEnabled: false
