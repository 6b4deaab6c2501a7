# A small S3 store for trying pgherd: one pod of SeaweedFS, with TLS. Run install.sh, which creates the Secret `seaweedfs`,
# applies this file, and creates the bucket. Don't keep real backups here, because a power cut loses the newest ones.
# Use the chart pgherd-store for real backups.
apiVersion: v1
kind: Service
metadata:
  # The demo's store has this name and port, so the same manifests work with both stores.
  name: minio
spec:
  selector: {app: seaweedfs}
  ports:
  - {name: s3, port: 9000, targetPort: s3}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: seaweedfs
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 5Gi}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: seaweedfs
spec:
  replicas: 1
  # Two pods must never use the volume at the same time.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: seaweedfs}
  template:
    metadata:
      labels: {app: seaweedfs}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: seaweedfs
        image: docker.io/chrislusf/seaweedfs:4.46
        command:
        - weed
        - -logtostderr
        - server
        - -dir=/data
        # The servers behind the S3 gateway ask for no keys, so they listen only inside the pod.
        - -ip=127.0.0.1
        - -master.peers=none
        - -master.telemetry=false
        - -master.volumeSizeLimitMB=128
        - -volume.max=36
        - -volume.preStopSeconds=0
        - -s3
        - -s3.ip.bind=0.0.0.0
        - -s3.port=9000
        - -s3.port.iceberg=0
        - -s3.config=/secret/s3.json
        - -s3.cert.file=/secret/tls.crt
        - -s3.key.file=/secret/tls.key
        ports:
        - {name: s3, containerPort: 9000}
        readinessProbe:
          httpGet: {path: /healthz, port: s3, scheme: HTTPS}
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
        - {name: secret, mountPath: /secret, readOnly: true}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - name: data
        persistentVolumeClaim: {claimName: seaweedfs}
      - name: secret
        secret: {secretName: seaweedfs}
      - name: tmp
        emptyDir: {}
---
# The gateway also opens a port for its administration, which no other pod needs.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: seaweedfs
spec:
  podSelector:
    matchLabels: {app: seaweedfs}
  ingress:
  - ports:
    - port: 9000
