{{- /* Runs one command on the volume of a stopped member. Rendered on its own, and never part of a release. */}}
{{- with .Values.maintenance }}
{{- $name := include "muster.fullname" $ }}
{{- $claim := printf "data-%s-%d" $name (int .member) }}
{{- $isRestore := eq (first .args) "restore" }}
{{- $needsSecret := has "--keep-logins" .args }}
{{- if not $.Values.persistence.enabled }}
{{- fail "maintenance needs persistence.enabled: without it, a stopped member has no volume" }}
{{- end }}
{{- if $isRestore }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $claim }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "muster.selectorLabels" $ | nindent 4 }}
spec: {{- include "muster.claimSpec" $ | nindent 2 }}
---
{{- end }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-offline
  namespace: {{ $.Release.Namespace | quote }}
spec:
  restartPolicy: Never
  serviceAccountName: {{ include "muster.serviceAccountName" $ }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{- toYaml $.Values.podSecurityContext | nindent 4 }}
  {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" }}
  {{- with get $.Values $key }}
  {{ $key }}: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  containers:
    - name: muster
      image: {{ include "muster.image" $ | quote }}
      imagePullPolicy: {{ $.Values.image.pullPolicy }}
      args: {{ concat .args (list "--data-dir" "/var/lib/muster/data") | toJson }}
      {{- if $needsSecret }}
      env:
        - {name: MUSTER_CLUSTER__SECRET, value: "secret:cluster"}
        - {name: MUSTER_SECRETS__CLUSTER__FILE, value: /run/secrets/muster/cluster-secret}
      {{- end }}
      stdin: {{ $isRestore }}
      stdinOnce: {{ $isRestore }}
      resources: {{- toYaml $.Values.resources | nindent 8 }}
      securityContext: {{- toYaml $.Values.securityContext | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/muster}
        {{- if $needsSecret }}
        - {name: secrets, mountPath: /run/secrets/muster, readOnly: true}
        {{- end }}
  volumes:
    {{- if $needsSecret }}
    - name: secrets
      secret:
        secretName: {{ include "muster.secretName" $ }}
        defaultMode: 288 # 0440
    {{- end }}
    - name: data
      persistentVolumeClaim: {claimName: {{ $claim }}}
{{- end }}
