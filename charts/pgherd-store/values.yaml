# The size of the claim that the chart creates, such as 200Gi. Set either this or existingClaim. The claim survives `helm uninstall`.
size: ""
# The storage class of that claim. If it is empty, Kubernetes uses its default class.
storageClassName: ""
# The name of a claim that exists, such as the one that an earlier release has left.
existingClaim: ""
# The store starts only on ext4, or on a volume with the mount option `sync`. With true, it starts on any volume,
# and a power cut may then destroy backups and WAL that it has acknowledged.
allowUnsyncedVolume: false

# The bucket. Several clusters can share it, because each writes below its namespace and name.
bucket: backups

# A Secret with the keys accessKeyId and secretAccessKey. If it is empty, a Job creates one with random keys, once.
existingKeysSecret: ""
# A Secret with the keys tls.crt, tls.key and ca.crt, as cert-manager writes it. The certificate must have the name SERVICE.NAMESPACE.svc.
# If it is empty, a Job creates a certificate that is valid for ten years, once.
existingTlsSecret: ""

# The image of versitygw, from its makers.
image: ghcr.io/versity/versitygw:v1.12.0
# The image of the Job that creates the Secrets. It needs sh, openssl and curl.
setupImage: docker.io/library/buildpack-deps:trixie-curl
# Such as [{name: my-registry}].
imagePullSecrets: []

# With true, the pods name no user and no groups, because OpenShift assigns them. With auto, the chart looks for OpenShift's API.
openshift: auto

resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 1Gi}
# Use these to keep the store away from the nodes of your databases. The Job gets them too.
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

monitoring:
  # Alerts about the free space, as a PrometheusRule. Prometheus must scrape the kubelets.
  alertsEnabled: false
  # Labels by which a Prometheus chooses the alerts, such as release: kube-prometheus-stack.
  labels: {}
