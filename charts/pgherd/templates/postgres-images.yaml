{{- include "pgherd.restoreDefaults" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "pgherd.fullname" . }}-postgres-images
  namespace: {{ include "pgherd.namespace" . }}
  labels:
    {{- include "pgherd.labels" . | nindent 4 }}
  {{- include "pgherd.annotations" . | nindent 2 }}
data:
  postgres-images.yaml: |
    {{- range $major, $image := .Values.postgresImages }}
    {{ $major }}: {{ $image | quote }}
    {{- end }}
