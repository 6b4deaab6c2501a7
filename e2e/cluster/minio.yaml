# An S3 store in the cluster: the real MinIO, over TLS. minio.sh makes the two
# Secrets it reads, waits for it and makes the bucket.
apiVersion: v1
kind: Service
metadata:
  name: minio
  namespace: minio
  labels: {app: minio}
spec:
  selector: {app: minio}
  ports:
  - {name: https, port: 9000, targetPort: https}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: minio-data
  namespace: minio
  labels: {app: minio}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Gi}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: minio
  namespace: minio
  labels: {app: minio}
spec:
  replicas: 1
  # Never two on the same data.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: minio}
  template:
    metadata:
      labels: {app: minio}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: minio
        image: localhost/pgherd-minio:1
        imagePullPolicy: IfNotPresent
        command: [/minio, server, /data, --address, ":9000", --certs-dir, /certs, --quiet]
        env:
        # The credentials themselves are in files.
        - {name: MINIO_ROOT_USER_FILE, value: /credentials/user}
        - {name: MINIO_ROOT_PASSWORD_FILE, value: /credentials/password}
        - {name: MINIO_BROWSER, value: "off"}
        - {name: MINIO_UPDATE, value: "off"}
        ports:
        - {name: https, containerPort: 9000}
        readinessProbe:
          httpGet: {path: /minio/health/ready, port: https, scheme: HTTPS}
          periodSeconds: 2
          timeoutSeconds: 5
        resources:
          requests: {cpu: 50m, memory: 256Mi}
          limits: {memory: 1Gi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: data, mountPath: /data}
        - {name: certs, mountPath: /certs, readOnly: true}
        - {name: credentials, mountPath: /credentials, readOnly: true}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - name: data
        persistentVolumeClaim: {claimName: minio-data}
      - name: certs
        secret:
          secretName: minio-tls
          items:
          - {key: tls.crt, path: public.crt}
          - {key: tls.key, path: private.key}
          - {key: ca.crt, path: CAs/ca.crt}
      - name: credentials
        secret: {secretName: minio-root}
      - name: tmp
        emptyDir: {}
