{{- include "pgherd.restoreDefaults" . -}}
{{- if .Values.monitoring.podMonitorEnabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "pgherd.fullname" . }}
  namespace: {{ include "pgherd.namespace" . }}
  labels:
    {{- include "pgherd.labels" . | nindent 4 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- include "pgherd.annotations" . | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "pgherd.selectorLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      # The labels namespace and pod are those of the cluster that a metric is about, not the operator's.
      honorLabels: true
{{- end }}
