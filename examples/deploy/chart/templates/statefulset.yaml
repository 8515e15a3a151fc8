apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "muster.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "muster.labels" . | nindent 4 }}
  annotations:
    {{- /* Tells checks.yaml whether an upgrade replaces the pods. */}}
    checksum/pod-template: {{ include "muster.podTemplate" . | sha256sum | quote }}
spec:
  replicas: {{ int .Values.replicaCount }}
  serviceName: {{ include "muster.fullname" . }}-headless
  {{- /* The first members become ready only together. Updates still replace one pod at a time. */}}
  podManagementPolicy: Parallel
  minReadySeconds: {{ int .Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "muster.selectorLabels" . | nindent 6 }}
  template:
    {{- include "muster.podTemplate" . }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec: {{- include "muster.claimSpec" . | nindent 8 }}
  {{- end }}

{{- /* Must not depend on replicaCount, so that scaling restarts no member. */}}
{{- define "muster.podTemplate" }}
    metadata:
      labels: {{- merge (include "muster.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "muster.serviceAccountName" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range $key := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" "affinity" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "muster.selectorLabels" $ | nindent 14 }}
        {{- end }}
        {{- end }}
      {{- $hasPlugins := or (.Values.plugins).configMap (.Values.plugins).image }}
      {{- with (.Values.plugins).image }}
      initContainers:
        - name: plugins
          image: {{ quote . }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command: [cp, -RL, /plugins/., /run/plugins]
          resources: {{- toYaml $.Values.resources | nindent 12 }}
          securityContext: {{- toYaml $.Values.securityContext | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: plugins, mountPath: /run/plugins}
      {{- end }}
      containers:
        - name: muster
          image: {{ include "muster.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - {name: MUSTER_CONFIG, value: /etc/muster/muster.toml}
            - {name: MUSTER_NODE__ADDRESS, value: "$(POD_NAME).{{ include "muster.domain" . }}"}
            {{- /* A subdirectory, because the node cannot make the volume's root private. */}}
            - {name: MUSTER_NODE__DATA_DIR, value: /var/lib/muster/data}
            - {name: MUSTER_LOOKUP__TYPE, value: file}
            {{- /* Allows a single member. A longer list still bootstraps only with all of its members. */}}
            - {name: MUSTER_CLUSTER__BOOTSTRAP_EXPECT, value: "1"}
            - {name: MUSTER_CLUSTER__SECRET, value: "secret:cluster"}
            - {name: MUSTER_SECRETS__CLUSTER__FILE, value: /run/secrets/muster/cluster-secret}
            - {name: MUSTER_ACCESS__CLIENTS, value: {{ .Values.access.clients }}}
            - {name: MUSTER_ACCESS__BOOTSTRAP_PASSWORD, value: "secret:admin"}
            - {name: MUSTER_SECRETS__ADMIN__FILE, value: /run/secrets/muster/admin-password}
            {{- if $hasPlugins }}
            - {name: MUSTER_PLUGINS__DIRECTORY, value: /run/plugins}
            {{- end }}
            {{- if (.Values.dns).enabled }}
            - {name: MUSTER_DNS__BIND, value: "0.0.0.0:8600"}
            {{- with .Values.dns.namespaces }}
            - {name: MUSTER_DNS__NAMESPACES, value: {{ join "," . | quote }}}
            {{- end }}
            {{- end }}
            {{- range .Values.sites }}
            {{- if .tokenSecret }}
            - {name: MUSTER_SECRETS__SITE_{{ .name | upper | replace "-" "_" }}__FILE, value: /run/secrets/site-{{ .name }}-token/token}
            {{- end }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: http, containerPort: 8848}
            - {name: grpc, containerPort: 9848}
            - {name: members, containerPort: 9849}
            {{- if (.Values.dns).enabled }}
            - {name: dns, containerPort: 8600, protocol: UDP}
            - {name: dns-tcp, containerPort: 8600, protocol: TCP}
            {{- end }}
          {{- /* The command follows the context path and TLS of the settings. */}}
          startupProbe:
            exec: {command: [muster, health, --live]}
            {{- toYaml .Values.startupProbe | nindent 12 }}
          livenessProbe:
            exec: {command: [muster, health, --live]}
            {{- toYaml .Values.livenessProbe | nindent 12 }}
          readinessProbe:
            exec: {command: [muster, health]}
            {{- toYaml .Values.readinessProbe | nindent 12 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: data, mountPath: /var/lib/muster}
            - {name: settings, mountPath: /etc/muster, readOnly: true}
            - {name: secrets, mountPath: /run/secrets/muster, readOnly: true}
            {{- if $hasPlugins }}
            - {name: plugins, mountPath: /run/plugins, readOnly: true}
            {{- end }}
            {{- range .Values.sites }}
            {{- if .tokenSecret }}
            - {name: site-{{ .name }}-token, mountPath: /run/secrets/site-{{ .name }}-token, readOnly: true}
            {{- end }}
            {{- if .caSecret }}
            - {name: site-{{ .name }}-ca, mountPath: /run/secrets/site-{{ .name }}-ca, readOnly: true}
            {{- end }}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: settings
          projected:
            sources:
              - configMap: {name: {{ include "muster.settingsName" . }}}
              - configMap:
                  name: {{ include "muster.fullname" . }}
                  items: [{key: cluster.conf, path: cluster.conf}]
        - name: secrets
          secret:
            secretName: {{ include "muster.secretName" . }}
            defaultMode: 288 # 0440
        {{- if (.Values.plugins).configMap }}
        - name: plugins
          configMap: {name: {{ quote .Values.plugins.configMap }}}
        {{- else if $hasPlugins }}
        - {name: plugins, emptyDir: {}}
        {{- end }}
        {{- range .Values.sites }}
        {{- if .tokenSecret }}
        - name: site-{{ .name }}-token
          secret: {secretName: {{ quote .tokenSecret }}, items: [{key: token, path: token}], defaultMode: 288}
        {{- end }}
        {{- if .caSecret }}
        - name: site-{{ .name }}-ca
          secret: {secretName: {{ quote .caSecret }}, items: [{key: ca.crt, path: ca.crt}], defaultMode: 288}
        {{- end }}
        {{- end }}
        {{- if not .Values.persistence.enabled }}
        - {name: data, emptyDir: {}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
