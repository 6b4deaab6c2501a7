# Flux applies the operator first, then the databases, and waits until each is ready.
# The folder ./databases of your Git repository holds manifests such as examples/production.yaml.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: pgherd
  namespace: flux-system
spec:
  interval: 10m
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
  path: ./databases
  targetNamespace: shop         # it must exist
  sourceRef:
    kind: GitRepository
    name: flux-system
  dependsOn:
  - name: pgherd
  prune: true
  wait: true                    # Flux understands pgherd's conditions without a custom health check
  timeout: 10m
