# Two Argo CD Applications: the operator, and then a database from the chart postgres-cluster.
# Replace registry.example.com/team with the registry that you published to, and register it in Argo CD as a Helm repository with OCI
# enabled. The sync waves order the two if a parent Application holds both, and if Argo CD has health-checks.yaml.
# See docs/gitops.md#argo-cd.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: pgherd
  namespace: argocd
  annotations:
    argocd.argoproj.io/sync-wave: "0"
spec:
  project: default
  source:
    repoURL: registry.example.com/team/charts
    chart: pgherd
    targetRevision: 0.12.0
  destination:
    server: https://kubernetes.default.svc
    namespace: pgherd-system
  syncPolicy:
    automated: {}
    syncOptions: [CreateNamespace=true]
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: shop
  namespace: argocd
  annotations:
    argocd.argoproj.io/sync-wave: "1"
spec:
  project: default
  source:
    repoURL: registry.example.com/team/charts
    chart: postgres-cluster
    targetRevision: 0.12.0
    helm:
      valuesObject:
        cluster:
          version: 17
          instances: 3
          storage:
            size: 10Gi
  destination:
    server: https://kubernetes.default.svc
    namespace: shop
  syncPolicy:
    automated:
      selfHeal: true
    syncOptions: [CreateNamespace=true]
    retry:
      limit: 5                  # the first sync fails if the operator's CRDs are not there yet
