apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "muster.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "muster.labels" . | nindent 4 }}
data:
  muster.toml: {{ .Values.settings | toJson }}
  {{- /* A fixed list, so that a restarting pod stays a member. Running members reload it. */}}
  cluster.conf: |
    {{- range until (int .Values.replicaCount) }}
    {{ include "muster.fullname" $ }}-{{ . }}.{{ include "muster.domain" $ }}:8848
    {{- end }}
