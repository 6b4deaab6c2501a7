{{- /* A Job creates the Secrets, because Argo CD renders a chart without `lookup`, and a template would draw new keys at each sync. */}}
{{- define "store.setupMetadata" -}}
name: {{ include "store.name" . }}-setup
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "store.labels" . | nindent 2 }}
annotations:
  helm.sh/hook: pre-install,pre-upgrade
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- if not (and .Values.existingKeysSecret .Values.existingTlsSecret) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "store.setupMetadata" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "store.setupMetadata" . | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "store.setupMetadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "store.name" . }}-setup}
subjects:
  - {kind: ServiceAccount, name: {{ include "store.name" . }}-setup, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "store.setupMetadata" . | nindent 2 }}
    helm.sh/hook-weight: "1"
spec:
  backoffLimit: 3
  template:
    metadata:
      labels:
        app.kubernetes.io/name: pgherd-store-setup
        app.kubernetes.io/instance: {{ .Release.Name | quote }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ include "store.name" . }}-setup
      {{- include "store.pod" . | nindent 6 }}
      containers:
        - name: create-secrets
          image: {{ quote .Values.setupImage }}
          command:
            - sh
            - -c
            {{- include "store.script" (.Files.Get "files/create-secrets.sh") | nindent 12 }}
          env:
            - {name: KEYS_SECRET, value: {{ empty .Values.existingKeysSecret | ternary (include "store.keysSecret" .) "" | quote }}}
            - {name: TLS_SECRET, value: {{ empty .Values.existingTlsSecret | ternary (include "store.tlsSecret" .) "" | quote }}}
            - {name: SERVICE, value: {{ include "store.name" . | quote }}}
            - {name: NAMESPACE, value: {{ .Release.Namespace | quote }}}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
          {{- include "store.container" . | nindent 10 }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tmp
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
{{- end }}
