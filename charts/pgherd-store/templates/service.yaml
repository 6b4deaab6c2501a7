apiVersion: v1
kind: Service
metadata:
  name: {{ include "store.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "store.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "store.selectorLabels" . | nindent 4 }}
  ports:
    - {name: s3, port: 9000, targetPort: s3}
