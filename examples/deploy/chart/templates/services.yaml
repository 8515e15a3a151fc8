apiVersion: v1
kind: Service
metadata:
  name: {{ include "muster.fullname" . }}-headless
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "muster.labels" . | nindent 4 }}
    app.kubernetes.io/component: members
spec:
  clusterIP: None
  {{- /* Members must reach each other to become ready. */}}
  publishNotReadyAddresses: true
  selector: {{- include "muster.selectorLabels" . | nindent 4 }}
  ports:
    - {name: http, port: 8848, targetPort: http}
    - {name: grpc, port: 9848, targetPort: grpc}
    - {name: tcp-members, port: 9849, targetPort: members}
---
{{- $service := .Values.service }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "muster.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "muster.labels" . | nindent 4 }}
  {{- with $service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  {{- with $service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  selector: {{- include "muster.selectorLabels" . | nindent 4 }}
  ports:
    - name: http
      port: {{ int $service.port }}
      targetPort: http
      {{- with $service.nodePort }}
      nodePort: {{ int . }}
      {{- end }}
    - name: grpc
      port: {{ add $service.port 1000 }}
      targetPort: grpc
      {{- with $service.nodePort }}
      nodePort: {{ add . 1000 }}
      {{- end }}
{{- if (.Values.dns).enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "muster.fullname" . }}-dns
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "muster.labels" . | nindent 4 }}
spec:
  {{- with .Values.dns.clusterIP }}
  clusterIP: {{ quote . }}
  {{- end }}
  selector: {{- include "muster.selectorLabels" . | nindent 4 }}
  ports:
    - {name: dns, port: 53, protocol: UDP, targetPort: dns}
    - {name: dns-tcp, port: 53, protocol: TCP, targetPort: dns-tcp}
{{- end }}
{{- if .Values.nacosService.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Values.nacosService.name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "muster.labels" . | nindent 4 }}
spec:
  selector: {{- include "muster.selectorLabels" . | nindent 4 }}
  ports:
    - {name: http, port: 8848, targetPort: http}
    - {name: grpc, port: 9848, targetPort: grpc}
{{- end }}
