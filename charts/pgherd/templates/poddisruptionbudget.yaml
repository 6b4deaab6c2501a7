{{- include "pgherd.restoreDefaults" . -}}
{{- if and .Values.podDisruptionBudget.enabled (gt (int .Values.replicaCount) 1) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "pgherd.fullname" . }}
  namespace: {{ include "pgherd.namespace" . }}
  labels:
    {{- include "pgherd.labels" . | nindent 4 }}
  {{- include "pgherd.annotations" . | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "pgherd.selectorLabels" . | nindent 6 }}
{{- end }}
