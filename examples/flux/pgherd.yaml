# The operator as a Flux HelmRelease. Put this file into the folder ./pgherd of your Git repository, and replace registry.example.com/team
# with the registry that you published to. See docs/gitops.md#flux.
apiVersion: source.toolkit.fluxcd.io/v1
kind: OCIRepository
metadata:
  name: pgherd
  namespace: flux-system
spec:
  interval: 1h
  url: oci://registry.example.com/team/charts/pgherd
  ref:
    tag: 0.12.0
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: pgherd
  namespace: flux-system
spec:
  interval: 1h
  releaseName: pgherd
  targetNamespace: pgherd-system
  install:
    createNamespace: true
  chartRef:
    kind: OCIRepository
    name: pgherd
