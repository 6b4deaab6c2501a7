{{- include "pgherd.restoreDefaults" . -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "pgherd.fullname" . }}
  namespace: {{ include "pgherd.namespace" . }}
  labels:
    {{- include "pgherd.labels" . | nindent 4 }}
  {{- include "pgherd.annotations" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicaCount }}
  selector:
    matchLabels:
      {{- include "pgherd.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "pgherd.labels" . | nindent 8 }}
        # The clusters' network policies let in whoever has it.
        pgherd.dev/component: operator
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # The map of images is read once, so a change of it makes new pods.
        checksum/postgres-images: {{ toJson .Values.postgresImages | sha256sum | trunc 16 | quote }}
        {{- with mergeOverwrite (deepCopy .Values.commonAnnotations) .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "pgherd.serviceAccountName" . }}
      # Policies often refuse the default token. The volume api-token has the same files.
      automountServiceAccountToken: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        {{- if ne (include "pgherd.assignedIds" .) "true" }}
        runAsUser: 65532
        runAsGroup: 65532
        {{- end }}
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: {{ include "pgherd.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - operator
            - --image={{ include "pgherd.image" . }}
            - --postgres-images=/etc/pgherd/operator/postgres-images.yaml
            - --pooler-image={{ .Values.poolerImage }}
            - --leader-lease={{ include "pgherd.fullname" . }}-operator
            {{- if eq (include "pgherd.assignedIds" .) "true" }}
            - --assigned-ids
            {{- end }}
            {{- with .Values.watch.namespaces }}
            - --namespaces={{ join "," . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: RUST_LOG
              value: {{ .Values.logLevel | quote }}
          ports:
            - name: http
              containerPort: 8080
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            # On a crowded node, a healthy operator can need seconds to answer.
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: postgres-images
              mountPath: /etc/pgherd/operator
              readOnly: true
            - name: api-token
              mountPath: /var/run/secrets/kubernetes.io/serviceaccount
              readOnly: true
      volumes:
        - name: api-token
          projected:
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3607}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
              - downwardAPI: {items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]}
        - name: postgres-images
          configMap:
            name: {{ include "pgherd.fullname" . }}-postgres-images
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "pgherd.selectorLabels" . | nindent 20 }}
        {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml . | nindent 8 }}
      {{- end }}
