{{- include "pgherd.restoreDefaults" . -}}
{{- if .Values.monitoring.alertsEnabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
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
  {{- /* As text: what stands in braces there is for Prometheus. */}}
  {{- .Files.Get "files/alerts.yaml" | replace "runbook_url: \"docs/" (printf "runbook_url: \"%s/" (.Values.monitoring.docsUrl | default "docs" | trimSuffix "/")) | nindent 2 }}
{{- end }}
