# Alerts for Muster. What each metric says: host/server/METRICS.md. `muster status --server URL` says the same in words.
groups:
  - name: muster
    rules:
      - alert: MusterDown
        expr: up{job="muster"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"

      - alert: MusterNotReady
        expr: muster_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs and is not ready for clients"

      - alert: MusterNoMajority
        expr: muster_writes_possible == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Persistent instances cannot be registered through {{ $labels.instance }}"
          description: "Its group has no leader that a majority answers. Start the members that are away."

      - alert: MusterDataNotCurrent
        expr: muster_data_current == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not caught up with the durable data since it started"

      - alert: MusterElections
        expr: increase(muster_raft_elections_total[10m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "Leaders do not last: {{ $value }} elections in ten minutes"
          description: "Members lose each other, or a disk takes longer than a second to write."

      - alert: MusterMemberLags
        expr: muster_raft_lag_entries > 1000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.address }} lacks {{ $value }} entries of the log"

      - alert: MusterMemberAway
        expr: muster_members - 1 > muster_peers_connected
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no connection to some of the other members"

      - alert: MusterLookupFails
        expr: muster_lookup_healthy == 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} goes on with the last member list: its source does not answer"

      - alert: MusterDiskFillsUp
        expr: muster_disk_free_bytes < 1073741824 or muster_disk_free_bytes < 0.05 * muster_disk_size_bytes
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B left where its data are"

      - alert: MusterDataFileGone
        expr: muster_up unless muster_data_file_bytes
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} runs without its data file, and loses it when it ends"

      - alert: MusterDataCorrupt
        expr: muster_raft_corrupt == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} found corruption in its data file and serves no durable data"
          description: Run `muster status` for the command that repairs it.

      - alert: MusterCommandQuarantined
        expr: muster_raft_quarantined > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} could not apply {{ $value }} committed commands"

      - alert: MusterPluginQuarantined
        expr: muster_plugin_quarantined{role="active"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The plugin {{ $labels.plugin }} is not called on {{ $labels.instance }}"
          description: "Instances keep the health they had. `muster plugin status {{ $labels.plugin }}` says why."

      - alert: MusterPluginFails
        expr: |
          sum without (fault) (rate(muster_plugin_faults_total{role="active"}[5m]))
            > 0.1 * rate(muster_plugin_calls_total{role="active"}[5m])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "More than a tenth of the calls of {{ $labels.plugin }} on {{ $labels.instance }} fail"

      - alert: MusterChecksLate
        expr: histogram_quantile(0.99, rate(muster_check_lateness_seconds_bucket[5m])) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Health checks of {{ $labels.instance }} start late"

      - alert: MusterRequestsFail
        expr: |
          sum without (method, route, code) (rate(muster_http_requests_total{code="5xx"}[5m]))
            > 0.05 * sum without (method, route, code) (rate(muster_http_requests_total[5m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} answers more than one in twenty HTTP requests with an error of its own"

      - alert: MusterFilesRunOut
        expr: process_open_fds{job="muster"} > 0.8 * process_max_fds{job="muster"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has most of its file descriptors open; each client needs one"
