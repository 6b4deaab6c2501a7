{{- if not .Values.existingClaim }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "store.claim" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "store.labels" . | nindent 4 }}
  annotations:
    # Neither Helm nor Argo CD may delete the backups.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.storageClassName }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests: {storage: {{ quote .Values.size }}}
{{- end }}
