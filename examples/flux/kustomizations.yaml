# Flux applies the operator first, then the databases, and waits until each is ready.
# The folder ./databases of your Git repository holds manifests such as examples/production.yaml.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: pgherd
  namespace: flux-system
spec:
  interval: 10m
  retryInterval: 1m
  path: ./pgherd
  sourceRef:
    kind: GitRepository
    name: flux-system
  prune: true
  wait: true
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: databases
  namespace: flux-system
spec:
  interval: 10m
  retryInterval: 1m             # without it, Flux repeats a failed sync only after `interval`
  path: ./databases
  targetNamespace: shop         # it must exist
  sourceRef:
    kind: GitRepository
    name: flux-system
  dependsOn:
  - name: pgherd
  prune: true
  wait: true
  timeout: 10m
  # Flux understands Ready and Stalled by itself. This check adds the failures of a cluster that is not Stalled, such as a refused change.
  healthCheckExprs:
  - apiVersion: pgherd.dev/v1alpha1
    kind: PostgresCluster
    failed: |
      has(status.conditions) && status.conditions.exists(c, (c.type == "Stalled" && c.status == "True") || c.reason in [
        "RestoreRefused", "RestoreRolledBack", "UpgradeRefused", "UpgradeFailed", "RollbackRefused", "MigrationRefused",
        "VolumeExpansionRefused", "VolumesLarger", "ParametersRefused", "SizeTooSmall", "LoadBalancerKept", "PoolModeRefused",
        "ScriptFailed", "RoleSecretMissing", "FailoverBlocked", "EarlierDatabase", "ArchiveRefused"
      ])
    current: |
      has(status.conditions) && status.conditions.exists(c, c.type == "Ready" && c.status == "True")
