{{- if .Values.monitoring.alertsEnabled }}
{{- $claim := printf "{namespace=%q, persistentvolumeclaim=%q}" .Release.Namespace (include "store.claim" .) }}
{{- $free := printf "max by (namespace, persistentvolumeclaim) (kubelet_volume_stats_available_bytes%s)" $claim }}
{{- $size := printf "max by (namespace, persistentvolumeclaim) (kubelet_volume_stats_capacity_bytes%s)" $claim }}
{{- $store := printf "%s/%s" .Release.Namespace (include "store.name" .) }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "store.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- merge (dict) (.Values.monitoring.labels | default dict) (include "store.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  groups:
    - name: pgherd-store
      rules:
        - alert: PgherdStoreFilling
          expr: {{ $free }} / {{ $size }} < 0.25
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: The backup store {{ $store }} has less than 25% of its volume free.
            description: Enlarge the claim, or shorten the retention of the schedules.
        - alert: PgherdStoreAlmostFull
          expr: {{ $free }} / {{ $size }} < 0.1
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: The backup store {{ $store }} has less than 10% of its volume free.
            description: Once it is full, backups fail, and WAL fills the databases' volumes. Enlarge the claim, or shorten the retention.
        - alert: PgherdStoreSpaceUnknown
          expr: absent(kubelet_volume_stats_available_bytes{{ $claim }})
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: Nothing reports the free space of the backup store {{ $store }}.
            description: Either its pod does not run, or the kubelet does not measure this kind of volume, such as a hostPath.
{{- end }}
