# pgvector and PostGIS on the default PostgreSQL image. Replace both images with ones that are built for PostgreSQL 17 on Debian 13.
# docs/extensions.md says what such an image contains.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17
  instances: 3
  synchronous:
    mode: Required
  storage:
    size: 10Gi
  postgresql:
    extensionImages:
    - name: pgvector
      image: registry.example.com/pgvector:0.8.0-17-trixie
    - name: postgis
      image: registry.example.com/postgis:3.5-17-trixie
      systemLibraries: [system] # the image's folder with the libraries that PostGIS needs
  env:
  - name: PROJ_DATA             # where PostGIS finds the definitions of its coordinate systems
    value: /extensions/postgis/share/proj
  roles:
  - name: app
    databases:
    - name: app
      extensions:
      - name: vector
      - name: postgis
