{{- /* The name of the Service, the Deployment and the claim. */}}
{{- define "store.name" -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]*$" .Release.Name) }}
{{- fail "the release's name becomes the name of a Service, so it must begin with a letter, and have no dot" }}
{{- end }}
{{- .Release.Name }}
{{- end }}

{{- define "store.claim" -}}
{{- if and .Values.existingClaim (or .Values.size .Values.storageClassName) }}
{{- fail "size and storageClassName have no effect on an existingClaim: leave them out, and change the claim itself" }}
{{- else if not (or .Values.existingClaim .Values.size) }}
{{- fail "the store needs a volume: set size, as in --set size=200Gi, or set existingClaim" }}
{{- end }}
{{- .Values.existingClaim | default (include "store.name" .) }}
{{- end }}

{{- define "store.keysSecret" -}}
{{- .Values.existingKeysSecret | default (printf "%s-keys" (include "store.name" .)) }}
{{- end }}

{{- define "store.tlsSecret" -}}
{{- .Values.existingTlsSecret | default (printf "%s-tls" (include "store.name" .)) }}
{{- end }}

{{- define "store.selectorLabels" -}}
app.kubernetes.io/name: pgherd-store
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "store.labels" -}}
{{ include "store.selectorLabels" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | quote }}
{{- end }}

{{- /* What the store's pod and the Job's pod have in common. */}}
{{- define "store.pod" -}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
  {{- if not (kindIs "bool" .Values.openshift | ternary .Values.openshift (.Capabilities.APIVersions.Has "security.openshift.io/v1")) }}
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
{{- with get $.Values $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "store.container" -}}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- /* A script as an argument of a container. Kubernetes would read $(NAME) as a variable, and $$ as one dollar sign. */}}
{{- define "store.script" -}}
- |
  {{- . | replace "$" "$$" | trim | nindent 2 }}
{{- end }}
