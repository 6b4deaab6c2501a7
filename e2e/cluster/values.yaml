# Values of the chart pgherd for the local Kubernetes: the images that `make images load` brings to its nodes.
image: {repository: localhost/pgherd, tag: dev}
# It has PgBouncer besides.
poolerImage: localhost/pgherd-postgres:17
postgresImages:
  "15": localhost/pgherd-postgres:15
  "17": localhost/pgherd-postgres:17
  "18": localhost/pgherd-postgres:18
  "19": localhost/pgherd-postgres:19
