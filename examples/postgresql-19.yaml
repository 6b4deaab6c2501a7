# PostgreSQL 19. The chart has no default image for it, because only a release candidate was tested. Replace the image.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 19
  instances: 3
  synchronous:
    mode: Required
  storage:
    size: 10Gi
  image: registry.example.com/postgres:19-trixie
