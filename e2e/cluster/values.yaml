# Values of the chart pgherd for the local Kubernetes: the images that `make images load` brings to its nodes.
image: {repository: localhost/pgherd, tag: dev}
poolerImage: localhost/pgherd-pgbouncer:1
postgresImages:
  "15": localhost/pgherd-postgres:15
  "16": localhost/pgherd-postgres:16
  "17": localhost/pgherd-postgres:17
  "18": localhost/pgherd-postgres:18
  "19": localhost/pgherd-postgres:19
