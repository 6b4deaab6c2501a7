apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "store.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "store.labels" . | nindent 4 }}
spec:
  replicas: 1
  # A second pod could not get the volume on another node, and so the rollout would never end.
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "store.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "store.selectorLabels" . | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      {{- include "store.pod" . | nindent 6 }}
      containers:
        - name: versitygw
          image: {{ quote .Values.image }}
          command:
            - sh
            - -c
            {{- include "store.script" (.Files.Get "files/start.sh") | nindent 12 }}
            - start.sh
          args: [--quiet, "--port=:9000", --health=/_/health, --cert=/secrets/tls/tls.crt, --key=/secrets/tls/tls.key]
          env:
            - {name: VOLUME, value: /data}
            - {name: BUCKET, value: {{ quote .Values.bucket }}}
            - {name: SECRETS, value: /secrets}
            - {name: CHECKSUM, value: /tmp/secrets.sha256}
            - {name: ALLOW_UNSYNCED_VOLUME, value: {{ .Values.allowUnsyncedVolume | default false | quote }}}
          ports:
            - {name: s3, containerPort: 9000}
          # The start visits every folder of the volume.
          startupProbe:
            httpGet: {path: /_/health, port: s3, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 900
          # versitygw reads its keys and its certificate at its start, so it restarts when they change. A slow disk restarts nothing.
          livenessProbe:
            exec:
              command:
                - sh
                - -c
                - cat /secrets/*/* | sha256sum | cmp -s - /tmp/secrets.sha256 || { echo "The keys or the certificate have changed."; exit 1; }
            periodSeconds: 10
            timeoutSeconds: 10
          resources: {{ toJson .Values.resources }}
          {{- include "store.container" . | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: keys, mountPath: /secrets/keys, readOnly: true}
            - {name: tls, mountPath: /secrets/tls, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: {{ include "store.claim" . | quote }}}
        - name: keys
          secret:
            secretName: {{ include "store.keysSecret" . | quote }}
            items: [{key: accessKeyId, path: accessKeyId}, {key: secretAccessKey, path: secretAccessKey}]
        - name: tls
          secret:
            secretName: {{ include "store.tlsSecret" . | quote }}
            items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
        - name: tmp
          # In memory, because the volume may share its full disk with the node.
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
