{{- include "pgherd.restoreDefaults" . -}}
{{- /*
The definitions are copied from crds/ by `make chart`. They are text here, not values: reading them in and writing them
out again would turn large numbers into floats.
*/ -}}
{{- if .Values.crds.enabled }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
---
{{- $text := $.Files.Get $path }}
{{- $annotations := deepCopy $.Values.commonAnnotations }}
{{- if $.Values.crds.keep }}
{{- $annotations = set $annotations "helm.sh/resource-policy" "keep" }}
{{- end }}
{{- $metadata := printf "\nmetadata:\n  labels:%s" (include "pgherd.labels" $ | nindent 4) }}
{{- with $annotations }}
{{- $metadata = printf "%s\n  annotations:%s" $metadata (toYaml . | nindent 4) }}
{{- end }}
{{ $text | replace "\nmetadata:" $metadata }}
{{- end }}
{{- end }}
