# A machine with Debian's PostgreSQL packages, which pgherd does not manage. Its Service has the name that the writer tries second.
apiVersion: v1
kind: Pod
metadata:
  name: old
  labels: {app: old}
spec:
  terminationGracePeriodSeconds: 1
  automountServiceAccountToken: false
  # The pause container then reaps the stopped server, as a machine's init does.
  shareProcessNamespace: true
  securityContext:
    runAsNonRoot: true
    runAsUser: 999
    runAsGroup: 999
    fsGroup: 999
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: postgres
      image: localhost/pgherd-postgres:MAJOR
      command: [sleep, infinity]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: log, mountPath: /var/log/postgresql}
        - {name: server, mountPath: /etc/server, readOnly: true}
  volumes:
    - name: log
      emptyDir: {}
    - name: server
      secret: {secretName: server, defaultMode: 0440}
---
apiVersion: v1
kind: Service
metadata:
  name: c-rw
spec:
  selector: {app: old}
  ports: [{port: 5432}]
