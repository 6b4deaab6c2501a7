# The second sync wave, which Argo CD applies once the database is healthy. Give your application's Deployment the same annotation.
apiVersion: v1
kind: ConfigMap
metadata:
  name: web
  annotations:
    argocd.argoproj.io/sync-wave: "1"
data:
  databaseSecret: shop-web-app
