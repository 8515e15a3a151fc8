{{- define "muster.name" -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/* Kubernetes appends 11 characters to the name of a StatefulSet in a label of at most 63. */}}
{{- define "muster.fullname" -}}
{{- $name := include "muster.name" . }}
{{- $default := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) }}
{{- .Values.fullnameOverride | default $default | trunc 52 | trimSuffix "-" }}
{{- end }}

{{/* The domain of the pods' stable names. */}}
{{- define "muster.domain" -}}
{{ include "muster.fullname" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "muster.selectorLabels" -}}
app.kubernetes.io/name: {{ include "muster.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "muster.labels" -}}
{{ include "muster.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "muster.image" -}}
{{- $repository := required "set image.repository: build the image with examples/deploy/build, and push it to your registry" .Values.image.repository }}
{{- if .Values.image.digest }}
{{- $repository }}@{{ .Values.image.digest }}
{{- else }}
{{- $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}
{{- end }}

{{/* The content of muster.toml. These JSON values are also TOML. */}}
{{- define "muster.settings" -}}
{{ .Values.settings }}
{{- range .Values.sites }}

[[site]]
{{- range $key, $value := pick . "name" "urls" "namespace" "group" "service" "insecure" }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- with .remoteNamespace }}
remote-namespace = {{ toJson . }}
{{- end }}
{{- range $remote, $own := .clusters }}
clusters.{{ toJson $remote }} = {{ toJson $own }}
{{- end }}
{{- if .tokenSecret }}
token = "secret:site-{{ .name }}"
{{- end }}
{{- if .caSecret }}
tls-ca = "/run/secrets/site-{{ .name }}-ca/ca.crt"
{{- end }}
{{- end }}
{{- end }}

{{/* Other settings get another ConfigMap, so that they reach only the pods that start with them. */}}
{{- define "muster.settingsName" -}}
{{ include "muster.fullname" . }}-settings-{{ include "muster.settings" . | sha256sum | trunc 10 }}
{{- end }}

{{- define "muster.secretName" -}}
{{ .Values.existingSecret | default (include "muster.fullname" .) }}
{{- end }}

{{- define "muster.serviceAccountName" -}}
{{ .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "muster.fullname" .) "default") }}
{{- end }}

{{- define "muster.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.persistence.storageClass }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ .Values.persistence.size }}
{{- end }}
