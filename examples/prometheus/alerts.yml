# Alerts for Muster. See host/docs/operations/monitoring.md. `muster status --server URL` diagnoses a node.
# Each `runbook` is a page of the manual, which the Debian package installs in /usr/share/doc/muster/manual.
groups:
  - name: muster
    rules:
      - alert: MusterDown
        expr: up{job="muster"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          runbook: operations/troubleshooting.html#a-member-is-down

      - alert: MusterNotReady
        expr: muster_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running but not ready for clients"
          runbook: operations/troubleshooting.html#unfit-members

      - alert: MusterNoMajority
        expr: muster_writes_possible == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Configurations, persistent instances and check results cannot be written through {{ $labels.instance }}"
          runbook: operations/troubleshooting.html#durable-writes-fail
          description: "This member has no leader with a quorum. If the others have one, stop this member now, or they drop the instances of its SDK clients. Otherwise start the members that are down."

      - alert: MusterDataNotCurrent
        expr: muster_data_current == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not caught up with the Raft log since it started"
          runbook: operations/troubleshooting.html#unfit-members

      - alert: MusterReloadFailed
        expr: muster_last_reload_successful == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not applied all of its settings and certificates on SIGHUP"
          runbook: operations/install.html#reload-the-settings
          description: "`muster status` tells whether it needs a restart, or has rejected them and may not start again."

      - alert: MusterCertificateExpires
        expr: muster_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.port }} certificate of {{ $labels.instance }} expires within 14 days, or has expired"
          runbook: operations/security.html#tls
          description: Replace it, and send SIGHUP to the node.

      - alert: MusterApiKeyExpires
        expr: min without (instance, pod) (muster_api_key_expiry_timestamp_seconds) - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: An API key expires within 14 days
          runbook: operations/security.html#api-keys
          description: Run `muster access key list`, replace the key, and remove the old one.

      - alert: MusterElections
        expr: increase(muster_raft_elections_total[10m]) > 5
        labels: {severity: warning}
        annotations:
          summary: 'Unstable leadership: {{ $value | printf "%.0f" }} elections in ten minutes'
          runbook: operations/troubleshooting.html#durable-writes-fail
          description: "Check the network between members, and whether disk writes take more than a second."

      - alert: MusterMemberLags
        expr: muster_raft_lag_entries > 1000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.address }} is {{ $value }} log entries behind"
          runbook: operations/troubleshooting.html#members-differ

      - alert: MusterMemberAway
        expr: muster_members - 1 > muster_peers_connected or muster_raft_voters - 1 > muster_peers_connected
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is disconnected from at least one member"
          runbook: operations/clustering.html#what-happens-in-a-failure
          description: Run `muster status`. A lost voter counts towards the quorum until you remove it, even if a new machine has replaced it.

      - alert: MusterMembersDiffer
        expr: muster_member_differences{topic!~"member-list|settings|plugins|last-known|unknown"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sees members that differ in {{ $labels.topic }}"
          runbook: operations/troubleshooting.html#members-differ
          description: Run `muster status` for the members and the fix.

      # Members stay connected although a list omits one. If they do not, MusterMembersDiffer fires too.
      - alert: MusterMemberListDiffers
        expr: max without (instance, pod) (muster_member_differences{topic="member-list"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A member list omits a member
          runbook: operations/troubleshooting.html#members-differ
          description: Run `muster lookup show`, and make every member's lookup name all members.

      - alert: MusterLookupFails
        expr: muster_lookup_healthy == 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is using the last-known member list because the member lookup fails"
          runbook: operations/clustering.html#when-a-lookup-fails

      - alert: MusterDiskFillsUp
        expr: muster_disk_free_bytes < 1073741824 or muster_disk_free_bytes < 0.05 * muster_disk_size_bytes
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of free disk space for its data"
          runbook: operations/troubleshooting.html#the-disk-is-full

      - alert: MusterDataFileGone
        expr: muster_up unless muster_data_file_bytes
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is running without its data file, and will lose the data when it stops"
          runbook: operations/backup-and-recovery.html#replace-a-disk

      - alert: MusterDataCorrupt
        expr: muster_raft_corrupt == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} found corruption in its data file and serves no durable data"
          runbook: operations/backup-and-recovery.html#rebuild-a-corrupt-member
          description: Run `muster status` for the command that repairs it.

      - alert: MusterCommandQuarantined
        expr: muster_raft_quarantined > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} could not apply {{ $value }} committed commands"
          runbook: operations/troubleshooting.html#a-raft-command-is-quarantined

      - alert: MusterPluginQuarantined
        expr: muster_plugin_quarantined{role="active"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Plugin {{ $labels.plugin }} is quarantined on {{ $labels.instance }}"
          runbook: operations/plugins.html#quarantine
          description: "Instances keep their current health. Run `muster plugin status {{ $labels.plugin }}` for the cause."

      - alert: MusterRolloutPaused
        expr: max without (instance, pod) (muster_plugin_rollout{stage="paused"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The new version of the plugin {{ $labels.plugin }} waits for a decision"
          runbook: operations/plugins.html#decide-on-a-rollout
          description: "The previous version stays active. Run `muster plugin status {{ $labels.plugin }}` for the differences."

      - alert: MusterPluginFileSkipped
        expr: muster_plugin_files_skipped > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not run a file of its plugin directory"
          runbook: operations/plugins.html#a-skipped-file
          description: Run `muster status` for the file and the cause.

      - alert: MusterPluginFails
        expr: |
          sum without (fault) (rate(muster_plugin_faults_total{role="active"}[5m]))
            > 0.1 * rate(muster_plugin_calls_total{role="active"}[5m])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "More than 10% of calls to {{ $labels.plugin }} on {{ $labels.instance }} fail"
          runbook: operations/monitoring.html#plugins-that-keep-failing

      # Route this alert past the hook's receiver, which may be what is down.
      # The window bridges a restart of the member that delivers.
      - alert: MusterHookFails
        expr: max without (instance, pod) (max_over_time(muster_hook_failing[1m])) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The hook {{ $labels.hook }} delivers no events"
          runbook: operations/monitoring.html#plugins-that-keep-failing
          description: Its receiver gets no messages about outages. Run `muster status` for the cause.

      # Present while no member can tell the state of the services: none is current and a minute old. The alerts
      # about services keep firing meanwhile, so that a restart of all members does not resolve them.
      - record: job:muster_data_current:missing
        expr: >-
          count by (job) (last_over_time(muster_data_current[1h]))
          unless on (job) (muster_data_current == 1 unless on (job, instance) time() - process_start_time_seconds < 60)

      # A member that is not current omits this metric and the next, so the others decide.
      - alert: MusterServiceDown
        expr: >-
          max without (instance, pod) (muster_service_down) > 0
          or max without (alertname, alertstate, severity) (ALERTS{alertname="MusterServiceDown", alertstate="firing"})
          and on (job) job:muster_data_current:missing
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} is down: no instance works"
          runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
          description: "Run `muster incidents -n {{ $labels.namespace }}`. If the service has no instances and is no longer needed, run `muster service retire {{ $labels.service }} -n {{ $labels.namespace }} --group {{ $labels.group }}`; add `--keep` if it regularly scales to zero."

      # Unlike the series of muster_service_down, this count leaves out services that were stopped in order.
      # Adapt the pattern to the IDs of your namespaces that must wake nobody. The first term only supplies
      # the labels of the target, which may have a `namespace` of its own.
      - alert: MusterManyServicesDown
        expr: >-
          0 * max without (instance, pod) (muster_services_down)
          + ignoring (namespace, service) group_left ()
          sum without (namespace, exported_namespace, service) (max without (instance, pod) (
            muster_namespace_services_down{namespace!~"dev|test|(pr|preview)-[0-9]+"}
          )) >= 10
          or max without (alertname, alertstate, severity) (ALERTS{alertname="MusterManyServicesDown", alertstate="firing"})
          and on (job) job:muster_data_current:missing
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} services are down; look for a shared dependency or a wrong check binding"
          runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing

      # A member that is not current omits this metric. The minute covers a switchover that promotes first.
      - alert: MusterPrimaryConflict
        expr: >-
          max without (instance, pod, problem) (muster_service_primary_problem{problem="conflict"}) > 0
          or max without (alertname, alertstate, severity) (ALERTS{alertname="MusterPrimaryConflict", alertstate="firing"})
          and on (job) job:muster_data_current:missing
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} has a server that accepts writes and is not its recorded primary"
          runbook: operations/database-checks.html#resolve-a-conflict
          description: "Run `muster service primary {{ $labels.service }} -n {{ $labels.namespace }} --group {{ $labels.group }}`. Demote, stop or disable all but the right server."

      # Unlike MusterServiceDown, this also fires while replicas pass the check.
      - alert: MusterNoPrimary
        expr: >-
          max without (instance, pod, problem) (muster_service_primary_problem{problem="no-primary"}) > 0
          or max without (alertname, alertstate, severity) (ALERTS{alertname="MusterNoPrimary", alertstate="firing"})
          and on (job) job:muster_data_current:missing
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} has no working primary"
          runbook: operations/database-checks.html#what-happens-in-a-failover
          description: "Run `muster service primary {{ $labels.service }} -n {{ $labels.namespace }} --group {{ $labels.group }}`. Start the recorded server, promote a replica, or record a server that accepts writes."

      # The node has already waited for 10 to 30 s.
      - alert: MusterCheckWithoutVerdicts
        expr: >-
          sum without (instance, pod) (muster_health_unchecked) > 0
          or max without (alertname, alertstate, severity) (ALERTS{alertname="MusterCheckWithoutVerdicts", alertstate="firing"})
          and on (job) job:muster_data_current:missing
        labels: {severity: warning}
        annotations:
          summary: "The health check of {{ $labels.service }} gives no verdicts for {{ $value }} of its instances"
          runbook: operations/monitoring.html#checks-without-verdicts
          description: They keep their last health. Run `muster status` for the cause.

      # Without `for`, because Nacos drops Muster's instances 90 s after the link has stopped.
      - alert: MusterMigrationLags
        expr: min without (instance, pod) (muster_migration_lag_seconds) > 60
        labels: {severity: critical}
        annotations:
          summary: The link to Nacos is stopped or behind
          runbook: operations/migrating-from-nacos.html#outages
          description: Consumers on Nacos can lose the providers that have moved. Run `muster migration status`.

      - alert: MusterSourceSilent
        expr: max without (instance, pod) (muster_source_silence_seconds) > 60
        labels: {severity: critical}
        annotations:
          summary: "The instances that are copied from Nacos were last confirmed {{ $value | humanizeDuration }} ago"
          runbook: operations/migrating-from-nacos.html#outages
          description: They are removed after `naming.source-grace`. Start Nacos and the link.

      - alert: MusterMigrationConflicts
        expr: max without (instance, pod) (muster_migration_conflicts) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Configurations that were changed on the side that is not writable: {{ $value }}"
          runbook: operations/migrating-from-nacos.html#resolve-a-conflict
          description: Run `muster migration status`.

      # Each member reads a site by itself. The age grows only while it fails, so this needs no `for`.
      - alert: MusterSiteSilent
        expr: muster_site_age_seconds > 60
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not read the site {{ $labels.site }} for {{ $value | humanizeDuration }}"
          runbook: operations/sites.html#when-a-site-is-silent
          description: Callers no longer move there when their instances fail here. Run `muster site list` for the cause.

      - alert: MusterSiteEmpty
        expr: muster_site_copies == 0 and muster_site_age_seconds <= 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets no instances from the site {{ $labels.site }}"
          runbook: operations/sites.html#choose-the-scope
          description: No instance in the scope works there, or the scope is wrong. Run `muster site test`.

      - alert: MusterServiceFallsBack
        expr: max without (instance, pod) (muster_service_fallback{reason!="absent"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.site }} takes calls of {{ $labels.service }} ({{ $labels.reason }})"
          runbook: operations/sites.html#see-where-the-calls-go
          description: Run `muster site list`.

      # A service that was stopped here ends up absent. Exclude those that are meant to run only elsewhere.
      - alert: MusterServiceOnlyElsewhere
        expr: max without (instance, pod) (muster_service_fallback{reason="absent"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} has subscribers here, but runs only in {{ $labels.site }}"
          runbook: operations/sites.html#see-where-the-calls-go
          description: Its calls fail if that site does. Start its providers here, or exclude it from this alert.

      # The age already says how long it has lasted.
      - alert: MusterVerdictBacklog
        expr: muster_verdict_backlog_seconds > 15
        labels: {severity: critical}
        annotations:
          summary: "Results of health checks on {{ $labels.instance }} have waited {{ $value | humanizeDuration }} for their write"
          runbook: operations/troubleshooting.html#results-of-checks-wait
          description: >-
            Failing instances keep their calls. The latest disk sync took up to
            {{ with query "max(muster_disk_sync_seconds)" }}{{ . | first | value | humanizeDuration }}{{ end }}.
            Run `muster status` for the cause.

      - alert: MusterChecksLate
        expr: histogram_quantile(0.99, rate(muster_check_lateness_seconds_bucket[5m])) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Health checks on {{ $labels.instance }} start late"
          runbook: operations/health-checks.html#late-checks

      # A proxy's readiness probes get 503 by design.
      - alert: MusterRequestsFail
        expr: |
          sum without (method, route, code) (rate(muster_http_requests_total{code="5xx", route!~".*/(actuator|console)/health.*"}[5m]))
            > 0.05 * sum without (method, route, code) (rate(muster_http_requests_total[5m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} returns 5xx for more than 5% of HTTP requests"
          runbook: operations/monitoring.html#follow-a-request

      - alert: MusterFilesRunOut
        expr: process_open_fds{job="muster"} > 0.8 * process_max_fds{job="muster"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 80% of its file descriptors; each client needs one"
          runbook: operations/install.html#open-files
