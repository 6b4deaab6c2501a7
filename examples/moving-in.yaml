# A cluster that follows a running server by streaming, until you take over (docs/move-by-streaming.md). It needs the Secret `old-server`
# with the keys `uri` and `ca.crt`, and the Secret `app-password` with the application's present `password`.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17                   # the same major version as the old server
  instances: 3
  synchronous:
    mode: Required              # this takes effect with the promotion
  storage:
    size: 100Gi
  roles:
  - name: app
    passwordSecretRef:
      name: app-password
  bootstrap:
    recovery:
      from:
        connectionSecretRef:
          name: old-server
      target:
        standby: {}
  outsideReplica:               # the old server may follow this cluster afterwards
    role: mover
