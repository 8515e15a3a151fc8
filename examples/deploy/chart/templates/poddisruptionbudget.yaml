{{- if and .Values.podDisruptionBudget.enabled (ge (int .Values.replicaCount) 3) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "muster.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "muster.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "muster.selectorLabels" . | nindent 6 }}
{{- end }}
