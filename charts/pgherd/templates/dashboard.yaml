{{- include "pgherd.restoreDefaults" . -}}
{{- if .Values.monitoring.dashboardEnabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "pgherd.fullname" . }}-dashboard
  namespace: {{ include "pgherd.namespace" . }}
  labels:
    {{- include "pgherd.labels" . | nindent 4 }}
    grafana_dashboard: "1"
  {{- include "pgherd.annotations" . | nindent 2 }}
data:
  pgherd-postgresql.json: |
    {{- .Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}
