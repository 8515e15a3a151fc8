{{- $name := include "muster.fullname" . }}
{{- $settings := dict (include "muster.settingsName" .) (include "muster.settings" .) }}

{{- /* The settings of existing pods stay in the release, so that those pods can restart and reload the member list. */}}
{{- range until (lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int) }}
{{- range lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) | dig "spec" "volumes" list }}
{{- if eq .name "settings" }}
{{- $used := (dig "projected" "sources" (list .) . | first).configMap.name }}
{{- $data := lookup "v1" "ConfigMap" $.Release.Namespace $used | dig "data" dict }}
{{- if hasKey $data "muster.toml" }}
{{- $_ := set $settings $used (get $data "muster.toml") }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "muster.labels" . | nindent 4 }}
data:
  {{- /* A fixed list, so that a restarting pod stays a member. Running members reload it. */}}
  cluster.conf: |
    {{- range until (int .Values.replicaCount) }}
    {{ $name }}-{{ . }}.{{ include "muster.domain" $ }}:8848
    {{- end }}
{{- range $settingsName, $text := $settings }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $settingsName }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "muster.labels" $ | nindent 4 }}
immutable: true
data:
  muster.toml: {{ $text | toJson }}
{{- end }}
