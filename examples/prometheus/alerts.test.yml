# promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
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
    alert_rule_test:
      - eval_time: 2m
        alertname: MusterServiceDown
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, group: G, service: orders}
            exp_annotations:
              summary: orders has no healthy instance
              runbook: operations/troubleshooting.html#an-instance-is-unhealthy-or-missing
      - {eval_time: 2m, alertname: MusterManyServicesDown, exp_alerts: []}
      - eval_time: 3m
        alertname: MusterManyServicesDown
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 12 services have no healthy instance; look for a shared dependency or a wrong check binding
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
