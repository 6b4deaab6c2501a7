# A plain primary with one replica, for writes.rs. It borrows the certificate and the password of the cluster b.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: CONTROL}
spec:
  replicas: 2
  selector: {matchLabels: {app: CONTROL}}
  template:
    metadata: {labels: {app: CONTROL}}
    spec:
      nodeSelector: {kubernetes.io/hostname: NODE}
      terminationGracePeriodSeconds: 1
      securityContext: {runAsNonRoot: true, runAsUser: 999, runAsGroup: 999, fsGroup: 999, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: postgres
        image: localhost/pgherd-postgres:MAJOR
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        resources: {limits: {memory: 1Gi}}
        env:
        - {name: PGHOST, value: /tmp}
        - {name: PGDATA, value: /data/pgdata}
        - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: b-app, key: password}}}
        readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 10}
        volumeMounts: [{name: data, mountPath: /data}, {name: conf, mountPath: /conf}, {name: tls, mountPath: /tls}]
        command: [bash, -ec]
        args:
        - |
          if [ "$HOSTNAME" = CONTROL-0 ]; then
            initdb --auth-local=trust --auth-host=scram-sha-256 FLAG
            printf 'host %s app all scram-sha-256\n' all replication >>$PGDATA/pg_hba.conf
            printf "CREATE ROLE app LOGIN REPLICATION PASSWORD '%s'\nCREATE DATABASE app OWNER app\n" "$PGPASSWORD" | postgres --single postgres
            cp /conf/postgresql.conf $PGDATA
            install -m 600 /tls/tls.crt $PGDATA/server.crt
            install -m 600 /tls/tls.key $PGDATA/server.key
          else
            until pg_basebackup -h CONTROL-rw -U app -D $PGDATA -R -C -S replica -c fast; do sleep 1; done
          fi
          exec postgres -k /tmp
      volumes: [{name: data, emptyDir: {}}, {name: conf, configMap: {name: CONTROL}}, {name: tls, secret: {secretName: b-tls}}]
---
apiVersion: v1
kind: Service
metadata: {name: CONTROL-rw}
spec: {selector: {statefulset.kubernetes.io/pod-name: CONTROL-0}, ports: [{port: 5432}]}
