# A server certificate from cert-manager instead of pgherd's own CA. pgherd loads each renewal without a restart.
# Replace `default` in the names with your namespace, and `company-ca` with your issuer. The issuer must write `ca.crt` into the Secret,
# as a CA issuer does. No public CA signs these names. See docs/tls.md.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: shop-server
spec:
  secretName: shop-server
  issuerRef:
    kind: ClusterIssuer
    name: company-ca
  usages: [server auth, digital signature, key encipherment]
  dnsNames:
  - "*.shop-pods.default.svc"   # replicas verify the primary by this name
  - shop-rw.default.svc
  - shop-ro.default.svc
  - shop-r.default.svc
---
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
  tls:
    secretRef:
      name: shop-server
