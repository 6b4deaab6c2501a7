# An application that follows `kubectl pgherd move-in shop` by itself, also in a failback (docs/cloudnative-pg.md). Roll it out after
# `kubectl pgherd move-in shop --yes`, which creates the Secret with the copy of its password.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: storefront
spec:
  selector:
    matchLabels:
      app: storefront
  template:
    metadata:
      labels:
        app: storefront
    spec:
      containers:
      - name: client
        image: postgres:17
        command: [sh, -c, 'while sleep 1; do psql -Atc "SELECT now(), inet_server_addr()" "$DATABASE_URL"; done']
        env:
        - name: DATABASE_URL    # the client tries both hosts, and takes the one that accepts writes
          value: postgresql://app@shop-rw,shop-pg-rw/app?target_session_attrs=read-write&connect_timeout=2
        - name: PGPASSWORD      # CloudNativePG deletes its own Secret shop-app together with the Cluster
          valueFrom:
            secretKeyRef:
              name: shop-pg-app-password
              key: password
