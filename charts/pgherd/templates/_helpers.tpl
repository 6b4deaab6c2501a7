{{- /*
Helm removes a value whose key is empty, together with its default. This puts the default back, and every template begins with it. Three
kinds of empty keys have a meaning, and stay removed: `resources` and its entries, an entry of `postgresImages`, and a switch, which is then off.
*/ -}}
{{- define "pgherd.restoreDefaults" -}}
{{- range $key, $default := omit (.Files.Get "files/defaults.yaml" | fromYaml) "resources" }}
{{- $given := index $.Values $key }}
{{- if kindIs "invalid" $given }}
{{- $_ := set $.Values $key $default }}
{{- else if and (kindIs "map" $default) (ne $key "postgresImages") }}
{{- range $inner, $value := $default }}
{{- if and (kindIs "invalid" (index $given $inner)) (not (kindIs "bool" $value)) }}
{{- $_ := set $given $inner $value }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "pgherd.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "pgherd.fullname" -}}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride | trunc 63 | trimSuffix "-" }}
{{- else if contains (include "pgherd.name" .) .Release.Name }}
{{- .Release.Name | trunc 63 | trimSuffix "-" }}
{{- else }}
{{- printf "%s-%s" .Release.Name (include "pgherd.name" .) | trunc 63 | trimSuffix "-" }}
{{- end }}
{{- end }}

{{- define "pgherd.namespace" -}}
{{- default .Release.Namespace .Values.namespaceOverride }}
{{- end }}

{{- define "pgherd.serviceAccountName" -}}
{{- if .Values.serviceAccount.create }}
{{- default (include "pgherd.fullname" .) .Values.serviceAccount.name }}
{{- else }}
{{- default "default" .Values.serviceAccount.name }}
{{- end }}
{{- end }}

{{- define "pgherd.image" -}}
{{- printf "%s:%s" .Values.image.repository (default .Chart.AppVersion .Values.image.tag) }}
{{- end }}

{{- /* Whether user and groups of pods are the cluster's to choose. */ -}}
{{- define "pgherd.assignedIds" -}}
{{- if kindIs "bool" .Values.openshift }}
{{- .Values.openshift }}
{{- else }}
{{- .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- end }}
{{- end }}

{{- define "pgherd.selectorLabels" -}}
app.kubernetes.io/name: {{ include "pgherd.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- /* Not `app.kubernetes.io/managed-by: pgherd`: that is what the operator selects its own objects by. */ -}}
{{- define "pgherd.labels" -}}
{{ include "pgherd.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "pgherd.annotations" -}}
{{- with .Values.commonAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
