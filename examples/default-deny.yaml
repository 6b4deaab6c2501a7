# A cluster with backups and a pooler, in a namespace that denies all traffic by default. docs/network.md explains each rule.
# The first policy affects every pod of the namespace. Before you apply this file:
# - Replace the two addresses below, of the API server and of the object store.
# - Put in your own store, and create the Secret `store-keys` with `accessKeyId` and `secretAccessKey`.
# - Give your application's pods the label `app: shop`.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: default-deny
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: dns
spec:
  podSelector: {}
  policyTypes: [Egress]
  egress:
  - to:                         # with NodeLocal DNSCache, add its address as an ipBlock
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: kube-system}
      podSelector:
        matchLabels: {k8s-app: kube-dns}
    ports:
    - {port: 53, protocol: UDP}
    - {port: 53, protocol: TCP}
---
# Instances, poolers, Jobs and restored copies all have this label. Jobs' pods don't have `pgherd.dev/cluster`.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: pgherd-egress
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/managed-by: pgherd}
  policyTypes: [Egress]
  egress:
  # PostgreSQL, the poolers and the agents. Each cluster's own policy decides whom it admits.
  - to:
    - podSelector:
        matchLabels: {app.kubernetes.io/managed-by: pgherd}
    ports: [{port: 5432}, {port: 8443}]
  # The API server. This shows its addresses and its port: kubectl get endpointslice kubernetes -n default
  - to:
    - ipBlock: {cidr: 192.0.2.1/32}
    ports: [{port: 6443}]
  # The object store. Add a mirror's store, and the token server of a cloud identity, in the same way.
  - to:
    - ipBlock: {cidr: 198.51.100.0/24}
    ports: [{port: 443}]
  # The source of a migration, if it is outside this namespace:
  # - to:
  #   - ipBlock: {cidr: 203.0.113.7/32}
  #   ports: [{port: 5432}]
---
# A pooler asks the instances on this port whether they serve. Without an answer, it keeps its clients waiting.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: pooler-egress
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/managed-by: pgherd}
    matchExpressions:
    - {key: app.kubernetes.io/name, operator: In, values: [pgbouncer, pgbouncer-ro]}
  policyTypes: [Egress]
  egress:
  - to:
    - podSelector:
        matchLabels: {app.kubernetes.io/managed-by: pgherd}
    ports: [{port: 8080}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: application-egress
spec:
  podSelector:
    matchLabels: {app: shop}
  policyTypes: [Egress]
  egress:
  - to:
    - podSelector:
        matchLabels: {pgherd.dev/cluster: shop}
    ports: [{port: 5432}]
---
# pgherd writes the policy for incoming connections. It also admits the operator to the agents' port 8443.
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
  pooler: {}
  monitoring: {}
  networkPolicy:
    clients:
    - podSelector:
        matchLabels: {app: shop}
    metricsClients:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
  backup:
    objectStore:
      endpoint: https://s3.example.com
      bucket: backups
      credentialsSecretRef: {name: store-keys}
