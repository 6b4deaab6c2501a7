# An Argo CD Application for plain manifests in Git. Copy the folder shop/ into your repository, and replace the repository's address.
# The operator and health-checks.yaml must be installed. See docs/gitops.md#argo-cd.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: shop
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://git.example.com/team/databases.git
    targetRevision: main
    path: shop
  destination:
    server: https://kubernetes.default.svc
    namespace: shop
  syncPolicy:
    automated:
      prune: true
      selfHeal: true
    syncOptions: [CreateNamespace=true]
    retry:
      refresh: true             # each retry takes the newest commit, so a revert does not wait behind the commit that failed
      limit: 10
      backoff:
        maxDuration: 30s
