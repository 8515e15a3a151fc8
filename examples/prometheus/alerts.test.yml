# promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - interval: 1m
    input_series:
      - series: muster_plugin_rollout{instance="a", plugin="ping", stage="paused"}
        values: 1x20
      - series: muster_plugin_rollout{instance="b", plugin="ping", stage="paused"}
        values: 1x20
      - series: muster_plugin_rollout{instance="a", plugin="other", stage="shadow"}
        values: 1x20
      - series: muster_plugin_files_skipped{instance="a"}
        values: 1x20
      - series: muster_plugin_files_skipped{instance="b"}
        values: 1x5 0x15
    alert_rule_test:
      - eval_time: 20m
        alertname: MusterRolloutPaused
        exp_alerts:
          - exp_labels: {severity: warning, plugin: ping, stage: paused}
            exp_annotations:
              summary: The new version of the plugin ping waits for a decision
              runbook: operations/plugins.html#decide-on-a-rollout
              description: The previous version stays active. Run `muster plugin status ping` for the differences.
      - eval_time: 20m
        alertname: MusterPluginFileSkipped
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: a does not run a file of its plugin directory
              runbook: operations/plugins.html#a-skipped-file
              description: Run `muster status` for the file and the cause.
  - interval: 15s
    input_series:
      - series: muster_writes_possible{job="muster", instance="a"}
        values: 1x4 0x20
      - series: muster_writes_possible{job="muster", instance="b"}
        values: 1x24
      - series: muster_members{job="muster", instance="a"}
        values: 3x24
      - series: muster_peers_connected{job="muster", instance="a"}
        values: 2x24
      - series: muster_up{job="muster", instance="a"}
        values: 1x24
      - series: muster_up{job="muster", instance="b"}
        values: 1x24
      - series: muster_raft_corrupt{job="muster", instance="b"}
        values: 0x8 1x16
      - series: muster_data_file_bytes{job="muster", instance="a"}
        values: 4096x24
      - series: muster_plugin_calls_total{instance="a", plugin="HTTP", role="active"}
        values: 0+100x60
      - series: muster_plugin_faults_total{instance="a", plugin="HTTP", role="active", fault="trap"}
        values: 0+10x60
      - series: muster_plugin_faults_total{instance="a", plugin="HTTP", role="active", fault="deadline"}
        values: 0+10x60
    alert_rule_test:
      - {eval_time: 1m, alertname: MusterNoMajority, exp_alerts: []}
      - eval_time: 3m
        alertname: MusterNoMajority
        exp_alerts:
          - exp_labels: {severity: critical, job: muster, instance: a}
            exp_annotations:
              summary: Configurations, persistent instances and check results cannot be written through a
              runbook: operations/troubleshooting.html#durable-writes-fail
              description: This member has no leader with a quorum. If the others have one, stop this member now, or they drop the instances of its SDK clients. Otherwise start the members that are down.
      - {eval_time: 1m, alertname: MusterDataCorrupt, exp_alerts: []}
      - eval_time: 3m
        alertname: MusterDataCorrupt
        exp_alerts:
          - exp_labels: {severity: critical, job: muster, instance: b}
            exp_annotations:
              summary: b found corruption in its data file and serves no durable data
              runbook: operations/backup-and-recovery.html#rebuild-a-corrupt-member
              description: Run `muster status` for the command that repairs it.
      - {eval_time: 5m, alertname: MusterMemberAway, exp_alerts: []}
      - eval_time: 5m
        alertname: MusterDataFileGone
        exp_alerts:
          - exp_labels: {severity: critical, job: muster, instance: b}
            exp_annotations:
              summary: b is running without its data file, and will lose the data when it stops
              runbook: operations/backup-and-recovery.html#replace-a-disk
      - eval_time: 11m
        alertname: MusterPluginFails
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, plugin: HTTP, role: active}
            exp_annotations:
              summary: More than 10% of calls to HTTP on a fail
              runbook: operations/monitoring.html#plugins-that-keep-failing

  - interval: 15s
    input_series:
      - series: muster_health_unchecked{instance="a", namespace="public", group="G", service="db"}
        values: _x4 1x4 stale
      - series: muster_health_unchecked{instance="b", namespace="public", group="G", service="db"}
        values: _x4 2x4 stale
      # 14 days and one minute; then it is renewed.
      - series: muster_certificate_expiry_timestamp_seconds{instance="a", port="grpc"}
        values: 1209660x10 7776000x10
    alert_rule_test:
      - {eval_time: 45s, alertname: MusterCheckWithoutVerdicts, exp_alerts: []}
      - eval_time: 1m
        alertname: MusterCheckWithoutVerdicts
        exp_alerts:
          - exp_labels: {severity: warning, namespace: public, group: G, service: db}
            exp_annotations:
              summary: The health check of db gives no verdicts for 3 of its instances
              runbook: operations/monitoring.html#checks-without-verdicts
              description: They keep their last health. Run `muster status` for the cause.
      - {eval_time: 3m, alertname: MusterCheckWithoutVerdicts, exp_alerts: []}
      - {eval_time: 45s, alertname: MusterCertificateExpires, exp_alerts: []}
      - eval_time: 2m
        alertname: MusterCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, port: grpc}
            exp_annotations:
              summary: The grpc certificate of a expires within 14 days, or has expired
              runbook: operations/security.html#tls
              description: Replace it, and send SIGHUP to the node.
      - {eval_time: 3m, alertname: MusterCertificateExpires, exp_alerts: []}

  # A key has 14 days and one minute left; then it is replaced. All members report it.
  - interval: 15s
    input_series:
      - series: muster_api_key_expiry_timestamp_seconds{job="muster", instance="a"}
        values: 1209660x10 7776000x10
      - series: muster_api_key_expiry_timestamp_seconds{job="muster", instance="b"}
        values: 1209660x10 7776000x10
    alert_rule_test:
      - {eval_time: 45s, alertname: MusterApiKeyExpires, exp_alerts: []}
      - eval_time: 2m
        alertname: MusterApiKeyExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: muster}
            exp_annotations:
              summary: An API key expires within 14 days
              runbook: operations/security.html#api-keys
              description: Run `muster access key list`, replace the key, and remove the old one.
      - {eval_time: 3m, alertname: MusterApiKeyExpires, exp_alerts: []}

  # A disk is slow for a minute.
  - interval: 30s
    input_series:
      - series: 'muster_verdict_backlog_seconds{instance="a"}'
        values: 0 10 40 0
      - series: 'muster_disk_sync_seconds{instance="b"}'
        values: 0 2 2 0
    alert_rule_test:
      - {eval_time: 30s, alertname: MusterVerdictBacklog, exp_alerts: []}
      - eval_time: 1m
        alertname: MusterVerdictBacklog
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: Results of health checks on a have waited 40s for their write
              runbook: operations/troubleshooting.html#results-of-checks-wait
              description: Failing instances keep their calls. The latest disk sync took up to 2s. Run `muster status` for the cause.
      - {eval_time: 2m, alertname: MusterVerdictBacklog, exp_alerts: []}

  # The link stops after a minute, and returns three minutes later.
  - interval: 1m
    input_series:
      - series: muster_migration_lag_seconds{instance="a"}
        values: 2 2 60 120 2x4
      - series: muster_source_silence_seconds{instance="a"}
        values: 2 2 60 120 2x4
      - series: muster_source_silence_seconds{instance="b"}
        values: 1 1 59 119 1x4
      - series: muster_migration_conflicts{instance="a"}
        values: 0 2x7
    alert_rule_test:
      - {eval_time: 2m, alertname: MusterMigrationLags, exp_alerts: []}
      - {eval_time: 2m, alertname: MusterSourceSilent, exp_alerts: []}
      - eval_time: 3m
        alertname: MusterMigrationLags
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The link to Nacos is stopped or behind
              runbook: operations/migrating-from-nacos.html#outages
              description: Consumers on Nacos can lose the providers that have moved. Run `muster migration status`.
      - eval_time: 3m
        alertname: MusterSourceSilent
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The instances that are copied from Nacos were last confirmed 2m 0s ago
              runbook: operations/migrating-from-nacos.html#outages
              description: They are removed after `naming.source-grace`. Start Nacos and the link.
      - {eval_time: 4m, alertname: MusterMigrationLags, exp_alerts: []}
      - {eval_time: 4m, alertname: MusterSourceSilent, exp_alerts: []}
      - {eval_time: 5m, alertname: MusterMigrationConflicts, exp_alerts: []}
      - eval_time: 7m
        alertname: MusterMigrationConflicts
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "Configurations that were changed on the side that is not writable: 2"
              runbook: operations/migrating-from-nacos.html#resolve-a-conflict
              description: Run `muster migration status`.

  - interval: 15s
    input_series:
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="orders"}
        values: 1x12
      - series: muster_service_down{instance="b", namespace="prod", group="G", service="orders"}
        values: 1x12
      - series: muster_services_down{instance="a"}
        values: 1x5 12x7
      - series: muster_namespace_services_down{instance="a", namespace="prod"}
        values: 1x5 12x7
    alert_rule_test:
      - eval_time: 2m
        alertname: MusterServiceDown
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, group: G, service: orders}
            exp_annotations:
              summary: "orders is down: no instance works"
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
              description: Run `muster incidents -n prod`. If the service has no instances and is no longer needed, run `muster service retire orders -n prod --group G`; add `--keep` if it regularly scales to zero.
      - {eval_time: 2m, alertname: MusterManyServicesDown, exp_alerts: []}
      - eval_time: 3m
        alertname: MusterManyServicesDown
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 12 services are down; look for a shared dependency or a wrong check binding
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
  - interval: 15s
    input_series:
      - series: muster_http_requests_total{instance="a", method="GET", route="/actuator/health/readiness", code="5xx"}
        values: 0+10x30
      - series: muster_http_requests_total{instance="b", method="GET", route="/v1/cs/configs", code="5xx"}
        values: 0+10x30
    alert_rule_test:
      - eval_time: 7m
        alertname: MusterRequestsFail
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: b returns 5xx for more than 5% of HTTP requests
              runbook: operations/monitoring.html#follow-a-request
  # A new machine has replaced a voter, which is removed after four minutes.
  - interval: 15s
    input_series:
      - series: muster_members{job="muster", instance="a"}
        values: 3x24
      - series: muster_peers_connected{job="muster", instance="a"}
        values: 2x24
      - series: muster_raft_voters{job="muster", instance="a"}
        values: 4x15 3x8
    alert_rule_test:
      - {eval_time: 1m, alertname: MusterMemberAway, exp_alerts: []}
      - eval_time: 3m
        alertname: MusterMemberAway
        exp_alerts:
          - exp_labels: {severity: warning, job: muster, instance: a}
            exp_annotations:
              summary: a is disconnected from at least one member
              runbook: operations/clustering.html#what-happens-in-a-failure
              description: Run `muster status`. A lost voter counts towards the quorum until you remove it, even if a new machine has replaced it.
      - {eval_time: 5m, alertname: MusterMemberAway, exp_alerts: []}

  - name: a service whose providers have crashed, or exit without deregistering, is down for an hour
    interval: 1m
    input_series:
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="orders"}
        values: _ 1x59 stale
      - series: muster_services_down{instance="a"}
        values: 0 1x59 0x5
      - series: muster_namespace_services_down{instance="a", namespace="prod"}
        values: 0 1x59 0x5
    alert_rule_test:
      - {eval_time: 1m, alertname: MusterServiceDown, exp_alerts: []}
      - eval_time: 2m
        alertname: MusterServiceDown
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, group: G, service: orders}
            exp_annotations:
              summary: "orders is down: no instance works"
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
              description: Run `muster incidents -n prod`. If the service has no instances and is no longer needed, run `muster service retire orders -n prod --group G`; add `--keep` if it regularly scales to zero.
      - eval_time: 60m
        alertname: MusterServiceDown
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, group: G, service: orders}
            exp_annotations:
              summary: "orders is down: no instance works"
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
              description: Run `muster incidents -n prod`. If the service has no instances and is no longer needed, run `muster service retire orders -n prod --group G`; add `--keep` if it regularly scales to zero.
      - {eval_time: 60m, alertname: MusterManyServicesDown, exp_alerts: []}
      - {eval_time: 61m, alertname: MusterServiceDown, exp_alerts: []}

  # Nine of them are retired after five minutes.
  - name: subscribed services that were stopped in order never add up to a critical alert
    interval: 1m
    input_series:
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="s0"}
        values: _ 1x59 stale
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="s1"}
        values: _ 1x4 stale
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="s2"}
        values: _ 1x4 stale
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="s3"}
        values: _ 1x4 stale
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="s4"}
        values: _ 1x4 stale
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="s5"}
        values: _ 1x4 stale
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="s6"}
        values: _ 1x4 stale
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="s7"}
        values: _ 1x4 stale
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="s8"}
        values: _ 1x4 stale
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="s9"}
        values: _ 1x4 stale
      - series: muster_services_down{instance="a"}
        values: 0x65
      - series: muster_namespace_services_down{instance="a", namespace="prod"}
        values: 0x65
    alert_rule_test:
      - {eval_time: 5m, alertname: MusterManyServicesDown, exp_alerts: []}
      - eval_time: 60m
        alertname: MusterServiceDown
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, group: G, service: s0}
            exp_annotations:
              summary: "s0 is down: no instance works"
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
              description: Run `muster incidents -n prod`. If the service has no instances and is no longer needed, run `muster service retire s0 -n prod --group G`; add `--keep` if it regularly scales to zero.
      - {eval_time: 61m, alertname: MusterServiceDown, exp_alerts: []}
      - {eval_time: 61m, alertname: MusterManyServicesDown, exp_alerts: []}

  - name: a service that is scaled to zero while subscribed is down until it is retired
    interval: 1m
    input_series:
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="reports"}
        values: _ 1x8 stale
      - series: muster_services_down{instance="a"}
        values: 0x12
      - series: muster_namespace_services_down{instance="a", namespace="prod"}
        values: 0x12
    alert_rule_test:
      - eval_time: 9m
        alertname: MusterServiceDown
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, group: G, service: reports}
            exp_annotations:
              summary: "reports is down: no instance works"
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
              description: Run `muster incidents -n prod`. If the service has no instances and is no longer needed, run `muster service retire reports -n prod --group G`; add `--keep` if it regularly scales to zero.
      - {eval_time: 10m, alertname: MusterServiceDown, exp_alerts: []}

  - name: a service with instances is down for as long as none works
    interval: 1m
    input_series:
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="restarts-with-503"}
        values: 1x90
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="passes-at-weight-0"}
        values: 1x90
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="replicas-only"}
        values: 1x90
      - series: muster_services_down{instance="a"}
        values: 3x90
      - series: muster_namespace_services_down{instance="a", namespace="prod"}
        values: 3x90
    alert_rule_test:
      - eval_time: 90m
        alertname: MusterServiceDown
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, group: G, service: restarts-with-503}
            exp_annotations:
              summary: "restarts-with-503 is down: no instance works"
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
              description: Run `muster incidents -n prod`. If the service has no instances and is no longer needed, run `muster service retire restarts-with-503 -n prod --group G`; add `--keep` if it regularly scales to zero.
          - exp_labels: {severity: warning, namespace: prod, group: G, service: passes-at-weight-0}
            exp_annotations:
              summary: "passes-at-weight-0 is down: no instance works"
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
              description: Run `muster incidents -n prod`. If the service has no instances and is no longer needed, run `muster service retire passes-at-weight-0 -n prod --group G`; add `--keep` if it regularly scales to zero.
          - exp_labels: {severity: warning, namespace: prod, group: G, service: replicas-only}
            exp_annotations:
              summary: "replicas-only is down: no instance works"
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
              description: Run `muster incidents -n prod`. If the service has no instances and is no longer needed, run `muster service retire replicas-only -n prod --group G`; add `--keep` if it regularly scales to zero.
      - {eval_time: 90m, alertname: MusterManyServicesDown, exp_alerts: []}

  # A rolling deployment, autoscaling, a job that deregisters, a name that never had an instance, a cold start
  # and a primary with replicas have no series of muster_service_down, although instances may be unhealthy.
  - name: working, starting and idle services raise no alert
    interval: 1m
    input_series:
      - series: muster_services_down{instance="a"}
        values: 0x10
      - series: muster_namespace_services_down{instance="a", namespace="prod"}
        values: 0x10
      - series: muster_unhealthy_instances{instance="a"}
        values: 0 30 30 0 2 2 2 0x3
    alert_rule_test:
      - {eval_time: 2m, alertname: MusterServiceDown, exp_alerts: []}
      - {eval_time: 2m, alertname: MusterManyServicesDown, exp_alerts: []}
      - {eval_time: 6m, alertname: MusterServiceDown, exp_alerts: []}
      - {eval_time: 6m, alertname: MusterManyServicesDown, exp_alerts: []}

  - name: a cold start that never works is down after its grace period
    interval: 1m
    input_series:
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="orders"}
        values: _ _ 1x5
      - series: muster_services_down{instance="a"}
        values: 0 0 1x5
      - series: muster_namespace_services_down{instance="a", namespace="prod"}
        values: 0 0 1x5
    alert_rule_test:
      - {eval_time: 2m, alertname: MusterServiceDown, exp_alerts: []}
      - eval_time: 3m
        alertname: MusterServiceDown
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, group: G, service: orders}
            exp_annotations:
              summary: "orders is down: no instance works"
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
              description: Run `muster incidents -n prod`. If the service has no instances and is no longer needed, run `muster service retire orders -n prod --group G`; add `--keep` if it regularly scales to zero.

  - name: a namespace that is deleted just after its providers have died raises no alert
    interval: 1m
    input_series:
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="preview"}
        values: _ 1 stale
      - series: muster_services_down{instance="a"}
        values: 0 10 0x5
      - series: muster_namespace_services_down{instance="a", namespace="prod"}
        values: 0 10 0x5
    alert_rule_test:
      - {eval_time: 1m45s, alertname: MusterServiceDown, exp_alerts: []}
      - {eval_time: 1m45s, alertname: MusterManyServicesDown, exp_alerts: []}
      - {eval_time: 2m, alertname: MusterServiceDown, exp_alerts: []}
      - {eval_time: 2m, alertname: MusterManyServicesDown, exp_alerts: []}

  - name: a blind check is not a service that is down
    interval: 1m
    input_series:
      - series: muster_health_unchecked{instance="a", namespace="prod", group="G", service="db"}
        values: 2x5
      - series: muster_services_down{instance="a"}
        values: 0x5
      - series: muster_namespace_services_down{instance="a", namespace="prod"}
        values: 0x5
    alert_rule_test:
      - eval_time: 5m
        alertname: MusterCheckWithoutVerdicts
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, group: G, service: db}
            exp_annotations:
              summary: The health check of db gives no verdicts for 2 of its instances
              runbook: operations/monitoring.html#checks-without-verdicts
              description: They keep their last health. Run `muster status` for the cause.
      - {eval_time: 5m, alertname: MusterServiceDown, exp_alerts: []}
      - {eval_time: 5m, alertname: MusterManyServicesDown, exp_alerts: []}

  - name: a member that omits the health metrics raises no alert
    interval: 1m
    input_series:
      - series: muster_services_down{instance="a"}
        values: 0x5
      - series: muster_namespace_services_down{instance="a", namespace="prod"}
        values: 0x5
      - series: muster_services_down{instance="b"}
        values: 0 stale
      - series: muster_namespace_services_down{instance="b", namespace="prod"}
        values: 0 stale
      - series: muster_data_current{instance="b"}
        values: 1 0x4
    alert_rule_test:
      - {eval_time: 5m, alertname: MusterServiceDown, exp_alerts: []}
      - {eval_time: 5m, alertname: MusterManyServicesDown, exp_alerts: []}

  - name: an outage stays reported without a quorum, and while members omit the health metrics in turn
    interval: 1m
    input_series:
      - series: muster_service_down{instance="a", namespace="prod", group="G", service="orders"}
        values: 1 1 stale _ 1 1
      - series: muster_service_down{instance="b", namespace="prod", group="G", service="orders"}
        values: 1x3 stale
      - series: muster_services_down{instance="a"}
        values: 10 10 stale _ 10 10
      - series: muster_namespace_services_down{instance="a", namespace="prod"}
        values: 10 10 stale _ 10 10
      - series: muster_services_down{instance="b"}
        values: 10x3 stale
      - series: muster_namespace_services_down{instance="b", namespace="prod"}
        values: 10x3 stale
      - series: muster_writes_possible{instance="a"}
        values: 0x5
    alert_rule_test:
      - eval_time: 2m
        alertname: MusterServiceDown
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, group: G, service: orders}
            exp_annotations:
              summary: "orders is down: no instance works"
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
              description: Run `muster incidents -n prod`. If the service has no instances and is no longer needed, run `muster service retire orders -n prod --group G`; add `--keep` if it regularly scales to zero.
      - eval_time: 2m
        alertname: MusterManyServicesDown
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 10 services are down; look for a shared dependency or a wrong check binding
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
      - eval_time: 4m
        alertname: MusterServiceDown
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, group: G, service: orders}
            exp_annotations:
              summary: "orders is down: no instance works"
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
              description: Run `muster incidents -n prod`. If the service has no instances and is no longer needed, run `muster service retire orders -n prod --group G`; add `--keep` if it regularly scales to zero.
      - eval_time: 4m
        alertname: MusterManyServicesDown
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 10 services are down; look for a shared dependency or a wrong check binding
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing

  - name: previews and development raise no critical alert, and the other namespaces add up
    interval: 1m
    input_series:
      - series: muster_services_down{instance="a"}
        values: 28x4 36x5
      - series: muster_namespace_services_down{instance="a", namespace="pr-123"}
        values: 12x10
      - series: muster_namespace_services_down{instance="a", namespace="dev"}
        values: 12x10
      - series: muster_namespace_services_down{instance="a", namespace="devices"}
        values: 4x10
      - series: muster_namespace_services_down{instance="b", namespace="devices"}
        values: 4x10
      - series: muster_namespace_services_down{instance="a", namespace="public"}
        values: _x5 4x5
      - series: muster_namespace_services_down{instance="b", namespace="prod"}
        values: _x5 4x5
    alert_rule_test:
      - {eval_time: 4m, alertname: MusterManyServicesDown, exp_alerts: []}
      - eval_time: 7m
        alertname: MusterManyServicesDown
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 12 services are down; look for a shared dependency or a wrong check binding
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing

  # With honorLabels, only the series without their own `namespace` and `service` get the target's.
  - name: with the Prometheus Operator's target labels, an alert fires once and names the registered service
    interval: 1m
    input_series:
      - series: muster_service_down{instance="a", job="muster", pod="muster-0", endpoint="http", namespace="prod", group="G", service="orders"}
        values: 1x5
      - series: muster_services_down{instance="a", job="muster", pod="muster-0", endpoint="http", namespace="infra", service="muster"}
        values: 10x5
      - series: muster_namespace_services_down{instance="a", job="muster", pod="muster-0", endpoint="http", namespace="prod", service="muster"}
        values: 10x5
      - series: muster_health_unchecked{instance="a", job="muster", pod="muster-0", endpoint="http", namespace="prod", group="G", service="db"}
        values: 1x5
      - series: muster_service_down{instance="b", job="muster", pod="muster-1", endpoint="http", namespace="prod", group="G", service="orders"}
        values: 1x5
      - series: muster_services_down{instance="b", job="muster", pod="muster-1", endpoint="http", namespace="infra", service="muster"}
        values: 10x5
      - series: muster_namespace_services_down{instance="b", job="muster", pod="muster-1", endpoint="http", namespace="prod", service="muster"}
        values: 10x5
      - series: muster_health_unchecked{instance="b", job="muster", pod="muster-1", endpoint="http", namespace="prod", group="G", service="db"}
        values: 1x5
    alert_rule_test:
      - eval_time: 2m
        alertname: MusterServiceDown
        exp_alerts:
          - exp_labels: {severity: warning, job: muster, endpoint: http, namespace: prod, group: G, service: orders}
            exp_annotations:
              summary: "orders is down: no instance works"
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
              description: Run `muster incidents -n prod`. If the service has no instances and is no longer needed, run `muster service retire orders -n prod --group G`; add `--keep` if it regularly scales to zero.
      - eval_time: 2m
        alertname: MusterManyServicesDown
        exp_alerts:
          - exp_labels: {severity: critical, job: muster, endpoint: http, namespace: infra, service: muster}
            exp_annotations:
              summary: 10 services are down; look for a shared dependency or a wrong check binding
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
      - eval_time: 2m
        alertname: MusterCheckWithoutVerdicts
        exp_alerts:
          - exp_labels: {severity: warning, job: muster, endpoint: http, namespace: prod, group: G, service: db}
            exp_annotations:
              summary: The health check of db gives no verdicts for 2 of its instances
              runbook: operations/monitoring.html#checks-without-verdicts
              description: They keep their last health. Run `muster status` for the cause.

  - name: a list that omits a running member is one warning, and lost contact is critical
    interval: 1m
    input_series:
      - series: muster_member_differences{instance="a", topic="member-list"}
        values: 1x6
      - series: muster_member_differences{instance="b", topic="member-list"}
        values: 1x6
      - series: muster_member_differences{instance="a", topic="contact"}
        values: 0x3 1x2
    alert_rule_test:
      - {eval_time: 3m, alertname: MusterMembersDiffer, exp_alerts: []}
      - eval_time: 3m
        alertname: MusterMemberListDiffers
        exp_alerts:
          - exp_labels: {severity: warning, topic: member-list}
            exp_annotations:
              summary: A member list omits a member
              runbook: operations/troubleshooting.html#members-differ
              description: Run `muster lookup show`, and make every member's lookup name all members.
      - eval_time: 5m
        alertname: MusterMembersDiffer
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, topic: contact}
            exp_annotations:
              summary: a sees members that differ in contact
              runbook: operations/troubleshooting.html#members-differ
              description: Run `muster status` for the members and the fix.

  - interval: 15s
    input_series:
      - series: muster_hook_failing{instance="a", hook="chat"}
        values: 0x4 1x12 0x1 1x5 0x10
      - series: muster_hook_failing{instance="b", hook="chat"}
        values: 0x36
    alert_rule_test:
      - {eval_time: 1m, alertname: MusterHookFails, exp_alerts: []}
      - eval_time: 5m
        alertname: MusterHookFails
        exp_alerts:
          - exp_labels: {severity: warning, hook: chat}
            exp_annotations:
              summary: The hook chat delivers no events
              runbook: operations/monitoring.html#plugins-that-keep-failing
              description: Its receiver gets no messages about outages. Run `muster status` for the cause.
      - {eval_time: 8m, alertname: MusterHookFails, exp_alerts: []}

  # Member a restarts during the conflict. The recorded server fails after three minutes, and an operator records
  # the other one after five.
  - name: a conflict and the lack of a primary each raise one alert for the cluster
    interval: 15s
    input_series:
      - series: muster_service_primary_problem{instance="a", namespace="prod", group="G", service="orders-db", problem="conflict"}
        values: 1x5 stale _x3 1x9 stale
      - series: muster_service_primary_problem{instance="b", namespace="prod", group="G", service="orders-db", problem="conflict"}
        values: 1x19 stale
      - series: muster_service_primary_problem{instance="a", namespace="prod", group="G", service="orders-db", problem="no-primary"}
        values: _x12 1x7 stale
      - series: muster_service_primary_problem{instance="b", namespace="prod", group="G", service="orders-db", problem="no-primary"}
        values: _x12 1x7 stale
    alert_rule_test:
      - eval_time: 2m
        alertname: MusterPrimaryConflict
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, group: G, service: orders-db}
            exp_annotations:
              summary: orders-db has a server that accepts writes and is not its recorded primary
              runbook: operations/database-checks.html#resolve-a-conflict
              description: Run `muster service primary orders-db -n prod --group G`. Demote, stop or disable all but the right server.
      - {eval_time: 2m, alertname: MusterNoPrimary, exp_alerts: []}
      - eval_time: 4m
        alertname: MusterNoPrimary
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, group: G, service: orders-db}
            exp_annotations:
              summary: orders-db has no working primary
              runbook: operations/database-checks.html#what-happens-in-a-failover
              description: Run `muster service primary orders-db -n prod --group G`. Start the recorded server, promote a replica, or record a server that accepts writes.
      - {eval_time: 5m, alertname: MusterPrimaryConflict, exp_alerts: []}
      - {eval_time: 5m, alertname: MusterNoPrimary, exp_alerts: []}

  - name: a switchover raises no alert
    interval: 15s
    input_series:
      - series: muster_service_primary_problem{instance="a", namespace="prod", group="G", service="orders-db", problem="conflict"}
        values: 1x2 stale
      - series: muster_service_primary_problem{instance="a", namespace="prod", group="G", service="orders-db", problem="no-primary"}
        values: _x3 1x2 stale
    alert_rule_test:
      - {eval_time: 30s, alertname: MusterPrimaryConflict, exp_alerts: []}
      - {eval_time: 75s, alertname: MusterNoPrimary, exp_alerts: []}

  - name: one member cannot read a site for two minutes
    interval: 30s
    input_series:
      - series: muster_site_age_seconds{instance="a", site="east"}
        values: 0 30 60 90 120 0
      - series: muster_site_age_seconds{instance="b", site="east"}
        values: 0 1 12 0 1 0
    alert_rule_test:
      - {eval_time: 1m, alertname: MusterSiteSilent, exp_alerts: []}
      - eval_time: 2m
        alertname: MusterSiteSilent
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, site: east}
            exp_annotations:
              summary: a has not read the site east for 2m 0s
              runbook: operations/sites.html#when-a-site-is-silent
              description: Callers no longer move there when their instances fail here. Run `muster site list` for the cause.
      - {eval_time: 3m, alertname: MusterSiteSilent, exp_alerts: []}

  - name: a site that responds has no copies
    interval: 1m
    input_series:
      - series: muster_site_copies{instance="a", site="east"}
        values: 0x6 3
      - series: muster_site_age_seconds{instance="a", site="east"}
        values: 1x7
      - series: muster_site_copies{instance="a", site="silent"}
        values: 0x7
      - series: muster_site_age_seconds{instance="a", site="silent"}
        values: 0+60x7
    alert_rule_test:
      - {eval_time: 4m, alertname: MusterSiteEmpty, exp_alerts: []}
      - eval_time: 6m
        alertname: MusterSiteEmpty
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, site: east}
            exp_annotations:
              summary: a gets no instances from the site east
              runbook: operations/sites.html#choose-the-scope
              description: No instance in the scope works there, or the scope is wrong. Run `muster site test`.
      - {eval_time: 7m, alertname: MusterSiteEmpty, exp_alerts: []}

  - name: one service falls back for three minutes, and another runs only elsewhere
    interval: 1m
    input_series:
      - series: muster_service_fallback{instance="a", service="pay", site="east", reason="failure"}
        values: 1x3 stale
      - series: muster_service_fallback{instance="b", service="pay", site="east", reason="failure"}
        values: 1x3 stale
      - series: muster_service_fallback{instance="a", service="mail", site="east", reason="absent"}
        values: 1x20
    alert_rule_test:
      - {eval_time: 30s, alertname: MusterServiceFallsBack, exp_alerts: []}
      - eval_time: 2m
        alertname: MusterServiceFallsBack
        exp_alerts:
          - exp_labels: {severity: warning, service: pay, site: east, reason: failure}
            exp_annotations:
              summary: east takes calls of pay (failure)
              runbook: operations/sites.html#see-where-the-calls-go
              description: Run `muster site list`.
      - {eval_time: 5m, alertname: MusterServiceFallsBack, exp_alerts: []}
      - {eval_time: 14m, alertname: MusterServiceOnlyElsewhere, exp_alerts: []}
      - eval_time: 16m
        alertname: MusterServiceOnlyElsewhere
        exp_alerts:
          - exp_labels: {severity: warning, service: mail, site: east, reason: absent}
            exp_annotations:
              summary: mail has subscribers here, but runs only in east
              runbook: operations/sites.html#see-where-the-calls-go
              description: Its calls fail if that site does. Start its providers here, or exclude it from this alert.

  # The node is stopped from minute 4 to minute 6, and the service works again from minute 11.
  - name: a restart of all members resolves no alert about a service
    interval: 1m
    input_series:
      - series: muster_service_down{job="muster", instance="a", namespace="prod", group="G", service="orders"}
        values: 1x3 stale _x3 1x2 stale
      - series: muster_data_current{job="muster", instance="a"}
        values: 1x3 stale _x2 1x9
      - series: process_start_time_seconds{job="muster", instance="a"}
        values: 0x3 stale _x2 410x9
    promql_expr_test:
      - expr: min_over_time((count(ALERTS{alertname="MusterServiceDown", alertstate="firing"}) or vector(0))[8m:1m])
        eval_time: 10m
        exp_samples: [{labels: "{}", value: 1}]
    alert_rule_test:
      - {eval_time: 11m, alertname: MusterServiceDown, exp_alerts: []}
