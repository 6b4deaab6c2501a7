{{- include "pgherd.restoreDefaults" . -}}
{{- if .Values.rbac.create }}
{{- $name := include "pgherd.fullname" . }}
{{- $subjects := dict "kind" "ServiceAccount" "name" (include "pgherd.serviceAccountName" .) "namespace" (include "pgherd.namespace" .) | list }}
{{- if .Values.watch.namespaces }}
{{- range $namespace := .Values.watch.namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "pgherd.labels" $ | nindent 4 }}
  {{- include "pgherd.annotations" $ | nindent 2 }}
rules:
  {{- include "pgherd.rules" $ | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "pgherd.labels" $ | nindent 4 }}
  {{- include "pgherd.annotations" $ | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  {{- toYaml $subjects | nindent 2 }}
{{- end }}
{{- else }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- include "pgherd.labels" . | nindent 4 }}
  {{- include "pgherd.annotations" . | nindent 2 }}
rules:
  {{- include "pgherd.rules" . | nindent 2 }}
  # Nodes that are drained: the primary's role moves first. Without this right a primary is evicted like any other pod.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
  # No pod restarts for a class that does not exist.
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get]
  - apiGroups: [scheduling.k8s.io]
    resources: [priorityclasses]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "pgherd.labels" . | nindent 4 }}
  {{- include "pgherd.annotations" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
  {{- toYaml $subjects | nindent 2 }}
{{- end }}
---
# Which of the operator's pods leads.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-leader
  namespace: {{ include "pgherd.namespace" . }}
  labels:
    {{- include "pgherd.labels" . | nindent 4 }}
  {{- include "pgherd.annotations" . | nindent 2 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ $name }}-operator]
    verbs: [get, patch, update]
  - apiGroups: ["", events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-leader
  namespace: {{ include "pgherd.namespace" . }}
  labels:
    {{- include "pgherd.labels" . | nindent 4 }}
  {{- include "pgherd.annotations" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-leader
subjects:
  {{- toYaml $subjects | nindent 2 }}
{{- if .Values.rbac.aggregateClusterRoles }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-view
  labels:
    {{- include "pgherd.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
  {{- include "pgherd.annotations" . | nindent 2 }}
rules:
  - apiGroups: [pgherd.dev]
    resources: [postgresclusters, postgresroles, backupschedules, backups]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-edit
  labels:
    {{- include "pgherd.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
  {{- include "pgherd.annotations" . | nindent 2 }}
rules:
  - apiGroups: [pgherd.dev]
    resources: [postgresclusters, postgresclusters/scale, postgresroles, backupschedules, backups]
    verbs: [create, update, patch, delete, deletecollection]
{{- end }}
{{- end }}
