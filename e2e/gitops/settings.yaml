# The objects without which Argo CD's controller does not start.
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
  labels: {app.kubernetes.io/part-of: argocd}
data:
  # Argo CD's own installation excludes these kinds too, because they change all the time.
  resource.exclusions: |
    - apiGroups: ["", discovery.k8s.io, coordination.k8s.io]
      kinds: [Endpoints, EndpointSlice, Lease]
---
apiVersion: v1
kind: Secret
metadata:
  name: argocd-secret
  labels: {app.kubernetes.io/part-of: argocd}
stringData:
  server.secretkey: unused      # signs the sessions of the web server, which does not run
---
apiVersion: argoproj.io/v1alpha1
kind: AppProject
metadata:
  name: default
spec:
  sourceRepos: ["*"]
  destinations: [{server: "*", namespace: "*"}]
  clusterResourceWhitelist: [{group: "*", kind: "*"}]
