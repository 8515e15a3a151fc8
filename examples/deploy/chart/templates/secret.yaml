{{- if not .Values.existingSecret }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace (include "muster.fullname" .) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "muster.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "muster.labels" . | nindent 4 }}
  annotations:
    {{- /* The volumes outlive the release, and the password belongs to their data. */}}
    helm.sh/resource-policy: keep
data:
  cluster-secret: {{ dig "data" "cluster-secret" (randAlphaNum 48 | b64enc) $existing | quote }}
  admin-password: {{ dig "data" "admin-password" (randAlphaNum 24 | b64enc) $existing | quote }}
{{- end }}
