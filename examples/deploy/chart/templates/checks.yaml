{{- /* Refuses values that would not work or would endanger the quorum. Renders nothing. */}}
{{- $name := include "muster.fullname" . }}
{{- $count := int .Values.replicaCount }}

{{- if and (eq .Values.service.type "NodePort") (not .Values.service.nodePort) }}
{{- fail "set service.nodePort: SDKs expect gRPC on the HTTP port plus 1000, so Kubernetes cannot choose the node ports" }}
{{- end }}
{{- if and (eq .Values.service.type "ClusterIP") (or .Values.service.nodePort .Values.service.externalTrafficPolicy) }}
{{- fail "service.nodePort and service.externalTrafficPolicy need the service.type NodePort or LoadBalancer" }}
{{- end }}
{{- if and .Values.nacosService.enabled (has .Values.nacosService.name (list $name (printf "%s-headless" $name))) }}
{{- fail (printf "the release already has a Service named %s: turn nacosService off" .Values.nacosService.name) }}
{{- end }}
{{- if and (.Values.dns).enabled (eq .Values.access.clients "login") (not (.Values.dns).namespaces) }}
{{- fail "set dns.namespaces to those whose addresses every pod may see, such as {public}: DNS has no logins" }}
{{- end }}
{{- if and (.Values.plugins).configMap (.Values.plugins).image }}
{{- fail "set plugins.configMap or plugins.image, not both" }}
{{- end }}
{{- if and .Values.ingress.enabled (not .Values.ingress.hosts) }}
{{- fail "set ingress.hosts" }}
{{- end }}
{{- with .Values.metrics.serviceMonitor }}
{{- if and .enabled (eq $.Values.access.clients "login") (not .tokenSecret) }}
{{- fail "set metrics.serviceMonitor.tokenSecret to a Secret whose key `token` is the output of: muster access key add prometheus --allow 'node/*=r'" }}
{{- end }}
{{- end }}
{{- $siteNames := list }}
{{- range $site := .Values.sites }}
{{- if has .name $siteNames }}
{{- fail (printf "two sites are called %s: give each its own name" .name) }}
{{- end }}
{{- $siteNames = append $siteNames .name }}
{{- range .urls }}
{{- if and (hasPrefix "http://" .) $site.tokenSecret (not $site.insecure) }}
{{- fail (printf "the site %s would get its token unencrypted: use https://, or set its insecure=true" $site.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- if and (eq $count 2) (not .Values.persistence.enabled) }}
{{- fail "two members without persistence lose their quorum for good when one pod is replaced: run one or three" }}
{{- end }}

{{- $existing := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $running := dig "spec" "replicas" 0 $existing | int }}
{{- $ready := list }}
{{- range $ordinal := until $running }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name $ordinal) }}
{{- range dig "status" "conditions" list $pod }}
{{- if and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp) }}
{{- $ready = append $ready $ordinal }}
{{- end }}
{{- end }}
{{- end }}

{{- /*
With the policy Parallel, an update replaces the highest ordinal at once, whatever the state of the others. That pod
itself may be down, as after invalid settings. Without a ready majority there is no quorum to protect.
*/}}
{{- $kept := min $count $running | int }}
{{- $down := list }}
{{- range $ordinal := until $kept }}
{{- if not (has $ordinal $ready) }}
{{- $down = append $down (printf "%s-%d" $name $ordinal) }}
{{- end }}
{{- end }}
{{- $others := without $down (printf "%s-%d" $name (sub $kept 1)) }}
{{- $checksum := dig "metadata" "annotations" "checksum/pod-template" "" $existing }}
{{- $replacesPods := ne $checksum (include "muster.podTemplate" . | sha256sum) }}
{{- if and $replacesPods $others (lt (mul 2 (len $down)) $kept) (not .Values.forceUpdate) }}
{{- fail (printf "this upgrade would restart members while others are not ready (%s), which can cost the quorum. Repair those first. If the upgrade is the repair, set forceUpdate=true for it" (join ", " $others)) }}
{{- end }}

{{- /*
The Raft group never shrinks by itself, so a member must be removed from it before its pod is deleted.
A removed member is not ready, which is how the chart can tell.
*/}}
{{- $serving := list }}
{{- range $ordinal := $ready }}
{{- if ge $ordinal $count }}
{{- $serving = prepend $serving (printf "%s-%d" $name $ordinal) }}
{{- end }}
{{- end }}
{{- if $serving }}
{{- $exec := printf "kubectl exec --namespace %s" .Release.Namespace }}
{{- $lines := list (printf "replicaCount %d would delete members that still count towards the quorum. Find the leader's pod:" $count) }}
{{- $lines = append $lines (printf "  %s %s-0 -- muster raft status" $exec $name) }}
{{- $lines = append $lines "Remove them from the Raft group, the leader last:" }}
{{- range $serving }}
{{- $lines = append $lines (printf "  %s LEADER -- muster raft remove %s.%s:7848" $exec . (include "muster.domain" $)) }}
{{- end }}
{{- fail (append $lines "Repeat this upgrade as soon as their pods are no longer ready." | join "\n") }}
{{- end }}
