# move-in must name this workload. It needs no pod for that.
apiVersion: apps/v1
kind: Deployment
metadata: {name: storefront}
spec:
  replicas: 0
  selector: {matchLabels: {app: storefront}}
  template:
    metadata: {labels: {app: storefront}}
    spec:
      containers:
      - {name: web, image: localhost/pgherd-postgres:MAJOR, env: [{name: DB, valueFrom: {secretKeyRef: {name: shop-app, key: uri}}}]}
