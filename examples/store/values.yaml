# Values for the chart pgherd-store: a store for backups on a disk of its own, on a node without databases. Install it with:
#   helm install backups charts/pgherd-store --namespace backups --create-namespace --values examples/store/values.yaml
size: 200Gi
# A class with ext4, or with the mount option sync. With `reclaimPolicy: Retain`, the backups also survive the loss of the claim.
storageClassName: backup-disks
# Give one node this label first: kubectl label node NAME example.com/backups=true
nodeSelector:
  example.com/backups: "true"
monitoring:
  # This needs the Prometheus operator.
  alertsEnabled: true
  labels: {release: kube-prometheus-stack}
