{{- /* Runs one command on the volume of a stopped member. Rendered on its own, and never part of a release. */}}
{{- with .Values.maintenance }}
{{- $name := include "muster.fullname" $ }}
{{- $claim := printf "data-%s-%d" $name (int .member) }}
{{- $isRestore := eq (first .args) "restore" }}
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
      {{- /* A restore checks the encryption keys, which may be wherever the members find them. */}}
      {{- if $isRestore }}
      env:
        - {name: MUSTER_CONFIG, value: /etc/muster/muster.toml}
        - {name: MUSTER_CLUSTER__SECRET, value: "secret:cluster"}
        - {name: MUSTER_SECRETS__CLUSTER__FILE, value: /run/secrets/muster/cluster-secret}
        {{- with $.Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $.Values.extraEnvFrom }}
      envFrom: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      stdin: {{ $isRestore }}
      stdinOnce: {{ $isRestore }}
      resources: {{- toYaml $.Values.resources | nindent 8 }}
      securityContext: {{- toYaml $.Values.securityContext | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/muster}
        {{- if $isRestore }}
        - {name: settings, mountPath: /etc/muster, readOnly: true}
        - {name: secrets, mountPath: /run/secrets/muster, readOnly: true}
        {{- with $.Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- end }}
  volumes:
    {{- if $isRestore }}
    - name: settings
      configMap: {name: {{ include "muster.settingsName" $ }}}
    - name: secrets
      secret:
        secretName: {{ include "muster.secretName" $ }}
        defaultMode: 288 # 0440
    {{- with $.Values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- end }}
    - name: data
      persistentVolumeClaim: {claimName: {{ $claim }}}
{{- end }}
