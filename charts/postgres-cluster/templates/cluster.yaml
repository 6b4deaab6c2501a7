{{- $spec := .Values.cluster }}
{{- if eq (int $spec.instances) 1 }}
{{- $spec = omit $spec "synchronous" }}
{{- end }}
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: {{ include "cluster.name" . }}
  namespace: {{ .Release.Namespace }}
  {{- include "cluster.metadata" . | nindent 2 }}
spec:
  {{- toYaml $spec | nindent 2 }}
