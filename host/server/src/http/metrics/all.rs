//! Definitions of all metrics. The metrics reference of the manual is generated from them.

use super::text::{Metric, MetricKind};

macro_rules! metrics {
    ($list:ident: $($id:ident = $kind:ident $name:literal [$($label:literal),*] $help:literal;)*) => {
        $(pub(super) const $id: Metric =
            Metric { name: $name, kind: MetricKind::$kind, labels: &[$($label),*], help: $help };)*

        #[cfg(test)]
        pub(super) const $list: &[&Metric] = &[$(&$id),*];
    };
}

metrics! { CURRENT:
    // Node.
    UP = Gauge "muster_up" []
        "1 while this node is serving, 0 while it is starting or down";
    READY = Gauge "muster_ready" []
        "1 while the readiness routes report ready";
    DATA_CURRENT = Gauge "muster_data_current" []
        "1 once the durable data has been up to date since startup";
    WRITES_POSSIBLE = Gauge "muster_writes_possible" []
        "1 while this node accepts durable writes, which needs a leader with a quorum";
    NUMBERS_KNOWN = Gauge "muster_numbers_known" []
        "1 if the naming state responded to this scrape in time; otherwise the registry metrics are omitted";
    BUILD_INFO = Gauge "muster_build_info" ["version", "arch"]
        "Always 1; the labels identify the build";
    CERTIFICATE_EXPIRY = Gauge "muster_certificate_expiry_timestamp_seconds" ["port"]
        "When the certificate of the http or grpc port, or of a check (check:TYPE), expires, in Unix seconds";
    KEY_EXPIRY = Gauge "muster_api_key_expiry_timestamp_seconds" []
        "When the next API key expires, in Unix seconds; absent if none will";
    LAST_BACKUP = Gauge "muster_last_backup_timestamp_seconds" []
        "When this node last sent a complete backup, in Unix seconds; absent if it has not since its start";
    RELOAD_SUCCESSFUL = Gauge "muster_last_reload_successful" []
        "1 unless the latest reload of the settings and certificates (SIGHUP) failed, or needs a restart";
    LOG_HELD = Counter "muster_log_held_lines_total" []
        "Repeated log lines of the Raft library that were suppressed";

    // Registry.
    SERVICES = Gauge "muster_services" []
        "Services";
    INSTANCES = Gauge "muster_instances" []
        "Registered instances";
    UNHEALTHY = Gauge "muster_unhealthy_instances" []
        "Instances that are enabled and unhealthy, without standbys; absent while the data is not current";
    SERVICES_DOWN = Gauge "muster_services_down" []
        "Services that are down, unless they were stopped in order; absent while the data is not current";
    NAMESPACE_SERVICES_DOWN = Gauge "muster_namespace_services_down" ["namespace"]
        "`muster_services_down` by namespace, without zeros; the 1,000 largest";
    SERVICE_DOWN = Gauge "muster_service_down" ["namespace", "group", "service"]
        "Always 1: a service that is down; at most 1,000 services";
    FALLING_BACK = Gauge "muster_services_falling_back" []
        "Services whose callers get the instances of other sites; absent while the data is not current";
    SERVICE_FALLBACK = Gauge "muster_service_fallback" ["namespace", "group", "service", "site", "reason"]
        "Always 1: a site takes calls of a service after a `failure`, in an `evacuation`, or because the \
         service is `absent` here and has subscribers; at most 1,000 series";
    SITE_AGE = Gauge "muster_site_age_seconds" ["site"]
        "Time since the last listing of another site; after 60 s, it replaces no failing instance";
    SITE_COPIES = Gauge "muster_site_copies" ["site"]
        "Instances that are copied from another site";
    PRIMARY_PROBLEM = Gauge "muster_service_primary_problem" ["namespace", "group", "service", "problem"]
        "Always 1: a service with a single primary has a `conflict`, or `no-primary`; at most 1,000 series";
    SUBSCRIPTIONS = Gauge "muster_subscriptions" []
        "Subscriptions of clients";
    CLIENTS = Gauge "muster_clients" []
        "Clients that published or subscribed: connections, and addresses over HTTP";
    PUSHES_PENDING = Gauge "muster_pushes_pending" []
        "Services whose push waits for the push delay or for a retry";
    HELD_EMPTY_PUSHES = Counter "muster_held_empty_pushes_total" []
        "Pushes of empty lists held back during the restart hold";
    HELD_SERVICES = Gauge "muster_held_services" []
        "Services whose empty list is currently held back";
    LONGEST_STEP = Gauge "muster_naming_longest_step_seconds" []
        "Longest time since the start for which one step of the registry delayed all registrations and \
         heartbeats";
    SLOW_STEPS = Counter "muster_naming_slow_steps_total" []
        "Steps of the registry that delayed all registrations and heartbeats for over 10 ms";
    LAST_KNOWN = Gauge "muster_remembered_instances" []
        "Instances that are retained from before a restart or copied from another registry, and have not \
         registered yet";
    COPIED = Gauge "muster_copied_instances" []
        "Instances that are copied from another registry, or may be moving to it";
    SOURCE_SILENCE = Gauge "muster_source_silence_seconds" []
        "Time since the link of a migration last sent the instances of Nacos; 0 without copied instances";

    // The DNS interface.
    DNS_QUERIES = Counter "muster_dns_queries_total" ["transport", "result"]
        "DNS queries, by result: answered, truncated, empty, ambiguous, nxdomain, servfail, refused or \
         malformed";
    DNS_CONNECTIONS = Gauge "muster_dns_connections" []
        "Open TCP connections to the DNS interface";

    // Configurations.
    CONFIGS = Gauge "muster_configurations" []
        "Configurations with a regular version or a beta release";
    CONFIGS_LISTENED = Gauge "muster_configurations_listened" []
        "Configurations that a client of this node listens to";
    CONFIG_VALIDATIONS = Counter "muster_config_validations_total" ["plugin", "result"]
        "Contents that were given to a validator: valid, invalid, failed or skipped";
    CONFIG_CLIENTS = Gauge "muster_configuration_clients" ["protocol"]
        "Clients that listen to configurations: long polls for http, connections for grpc";
    MIGRATION_LAG = Gauge "muster_migration_lag_seconds" []
        "Age of the oldest change that the link to Nacos may not have seen; only during a migration";
    MIGRATION_CONFLICTS = Gauge "muster_migration_conflicts" []
        "Configurations that were changed on the side that follows; only during a migration";
    CONFIG_NOTIFICATIONS = Gauge "muster_configuration_notifications_pending" []
        "Change notifications over gRPC that are queued or not acknowledged yet";

    // Health checks.
    CHECK_TARGETS = Gauge "muster_check_targets" []
        "Health-check targets on this node";
    CHECKS_RUNNING = Gauge "muster_checks_running" []
        "Running health checks";
    CHECKS_WAITING = Gauge "muster_checks_waiting" []
        "Health checks queued behind a concurrency limit";
    CHECKS_SHARED = Counter "muster_checks_shared_total" []
        "Results that instances got from the probe of another instance";
    CHECKS_OVERLAPPED = Counter "muster_checks_overlapped_total" []
        "Health checks skipped because the previous one was still running";
    LATENESS = Histogram "muster_check_lateness_seconds" []
        "Delay between a health check's due time and its start";
    VERDICT_BACKLOG = Gauge "muster_verdict_backlog_seconds" []
        "Age of the oldest result of a health check that waits for its durable write";
    BACKGROUND_WRITES = Counter "muster_background_writes_total" ["kind"]
        "Durable commands that this node has proposed by itself: a `verdict` or a `clean-up`";
    BACKGROUND_ROWS = Counter "muster_background_rows_total" ["kind"]
        "Instances and services in those commands";
    DAMPED = Gauge "muster_health_damped" []
        "Instances held unhealthy by flap damping";
    DAMPED_TOTAL = Counter "muster_health_damped_total" []
        "Times that flap damping began to hold an instance unhealthy";
    FACT = Gauge "muster_check_fact" ["namespace", "group", "service", "cluster", "address", "fact"]
        "A numeric fact in the last check of an instance, on the member that checks it";
    FACT_INFO = Gauge "muster_check_fact_info"
        ["namespace", "group", "service", "cluster", "address", "fact", "value"]
        "Always 1: any other fact; after 16 different values, further ones are `other`";
    FACTS_DROPPED = Gauge "muster_check_facts_dropped" []
        "Facts left out of this scrape, beyond the limit of 10,000";
    UNCHECKED = Gauge "muster_health_unchecked" ["namespace", "group", "service"]
        "Instances whose check on this member gives no verdicts; at most 1,000 services";
    WARNED = Gauge "muster_health_warnings" ["namespace", "group", "service"]
        "Instances whose check on this member passes with a warning; at most 1,000 services";

    // Raft and storage.
    RAFT_ROLE = Gauge "muster_raft_role" ["role"]
        "1 for this node's Raft role, 0 for the others. A leader without a quorum is `isolated`";
    RAFT_TERM = Gauge "muster_raft_term" []
        "The current term";
    RAFT_ELECTIONS = Counter "muster_raft_elections_total" []
        "Raft terms since this member joined or rejoined, each an election with or without a winner";
    RAFT_LEADER = Gauge "muster_raft_leader" ["id", "address"]
        "Always 1; the labels identify the leader. Absent while none is known";
    RAFT_VOTERS = Gauge "muster_raft_voters" []
        "Voting members; writes need a quorum of them";
    RAFT_LEARNERS = Gauge "muster_raft_learners" []
        "Members that receive the log but do not vote yet";
    RAFT_MAJORITY_AGE = Gauge "muster_raft_majority_age_seconds" []
        "On the leader: time since a quorum last responded";
    RAFT_LAG = Gauge "muster_raft_lag_entries" ["id", "address"]
        "On the leader: replication lag of each member";
    RAFT_LAST_LOG = Gauge "muster_raft_last_log_index" []
        "Index of the last entry in the log";
    RAFT_COMMITTED = Gauge "muster_raft_committed_index" []
        "Index of the last entry known to be committed";
    RAFT_APPLIED = Gauge "muster_raft_applied_index" []
        "Index of the last applied entry";
    RAFT_SNAPSHOT = Gauge "muster_raft_snapshot_index" []
        "Index of the last entry in the snapshot";
    RAFT_LOG = Gauge "muster_raft_log_bytes" []
        "Size of the entries in the log, at most a minute old";
    RAFT_FSYNCS = Counter "muster_raft_fsyncs_total" []
        "Fsyncs of muster.redb; concurrent writes share one (group commit)";
    RAFT_QUARANTINED = Gauge "muster_raft_quarantined" []
        "Committed commands that this node could not apply; see muster raft doctor";
    RAFT_CORRUPT = Gauge "muster_raft_corrupt" []
        "1 once this node has found corruption in its data file; see muster status";
    DATA_FILE = Gauge "muster_data_file_bytes" []
        "Size of muster.redb, with log and data. Absent if the file is missing";
    DISK_FREE = Gauge "muster_disk_free_bytes" []
        "Free space on the file system of the data directory";
    DISK_SIZE = Gauge "muster_disk_size_bytes" []
        "Size of the file system of the data directory";
    DISK_SYNC = Gauge "muster_disk_sync_seconds" []
        "Duration of the latest sync of the Raft log, or of the one in progress if that is longer";

    // Members.
    MEMBERS = Gauge "muster_members" []
        "Members of the Raft group and those that the lookup names, including this node";
    MEMBER_DIFFERENCES = Gauge "muster_member_differences" ["topic"]
        "Members that have a lasting difference from the others or cannot be compared, as this node sees it; \
         see muster status";
    MEMBER_CLOCK_OFFSET = Gauge "muster_member_clock_offset_seconds" ["address"]
        "How far each member's system clock is ahead of this node's";
    PEERS_CONNECTED = Gauge "muster_peers_connected" []
        "Other members that this node is connected to";
    PEER_SENT = Counter "muster_peer_sent_bytes_total" []
        "Bytes sent to other members, before encryption";
    PEER_RECEIVED = Counter "muster_peer_received_bytes_total" []
        "Bytes received from other members, after decryption";
    PEER_DROPPED = Counter "muster_peer_dropped_total" []
        "Distro messages to or from other members that were dropped; they are sent again";
    LOOKUP = Gauge "muster_lookup" ["type"]
        "Always 1; the label names the member lookup";
    LOOKUP_HEALTHY = Gauge "muster_lookup_healthy" []
        "0 after twelve consecutive failed lookups, until one succeeds";
    LOOKUP_CACHED = Gauge "muster_lookup_from_kept_list" []
        "1 while the member list is the cached one from before the restart";
    LOOKUP_CONSECUTIVE_FAILURES = Gauge "muster_lookup_failures_in_a_row" []
        "Consecutive failed lookups";
    LOOKUP_FAILURES = Counter "muster_lookup_failures_total" []
        "Failed lookups";
    LOOKUP_SWITCHES = Counter "muster_lookup_switches_total" []
        "Changes of the member lookup at run time";

    // Distro replication.
    DISTRO_PUBLICATIONS = Gauge "muster_distro_publications" []
        "Ephemeral registrations of all members known to this node";
    DISTRO_TOMBSTONES = Gauge "muster_distro_tombstones" []
        "Retained tombstones of removed registrations";
    DISTRO_UNACKNOWLEDGED = Gauge "muster_distro_unacknowledged" []
        "Publications that other members have not acknowledged yet";
    DISTRO_REPEATED = Counter "muster_distro_repeated_total" []
        "Replication messages that were retried";
    DISTRO_MERGED = Counter "muster_distro_merged_total" []
        "Newer records received from other members";
    DISTRO_DIFFERENCES = Counter "muster_distro_differences_total" []
        "Digest comparisons with another member that found a difference";
    DISTRO_OBJECTIONS = Counter "muster_distro_objections_total" []
        "Expiries by other members that this node overrode because the client is alive";
    DISTRO_IGNORED = Counter "muster_distro_disbelieved_total" []
        "Records rejected for a timestamp too far in the future";

    // Requests.
    HTTP_REQUESTS = Counter "muster_http_requests_total" ["method", "route", "code"]
        "HTTP requests by route and status class";
    HTTP_DURATION = Histogram "muster_http_request_duration_seconds" ["method", "route"]
        "Time from the headers of an HTTP request to its response";
    GRPC_REQUESTS = Counter "muster_grpc_requests_total" ["type", "outcome"]
        "Unary gRPC requests; the outcome refused is a client error, failed a server error";
    GRPC_DURATION = Histogram "muster_grpc_request_duration_seconds" ["type"]
        "Time from a complete gRPC request to its response";
    GRPC_CONNECTIONS = Gauge "muster_grpc_connections" []
        "Connections of gRPC clients";
    GRPC_HELD = Gauge "muster_grpc_held_bytes" []
        "Size of the gRPC requests in progress";
    GRPC_REFUSED = Counter "muster_grpc_connections_refused_total" []
        "Connections that were closed because of a limit";
    GRPC_HANDSHAKES = Counter "muster_grpc_handshakes_failed_total" []
        "Failed TLS handshakes";
    GRPC_RESETS = Counter "muster_grpc_resets_total" []
        "Clients that were asked to reconnect to another member";

    // Pushes.
    GRPC_ACKNOWLEDGED = Counter "muster_grpc_pushes_acknowledged_total" []
        "Pushes over gRPC that were acknowledged";
    GRPC_FAILED = Counter "muster_grpc_pushes_failed_total" []
        "Pushes over gRPC that failed or timed out; each is retried";
    GRPC_DROPPED = Counter "muster_grpc_pushes_dropped_total" []
        "Always 0: under overload, pushes wait and merge";
    GRPC_LATENCY = Histogram "muster_grpc_push_latency_seconds" []
        "Time from a change to the acknowledgement of its push, including the push delay";
    UDP_PUSHES = Counter "muster_udp_pushes_total" []
        "Pushes over UDP, each counted once";
    UDP_ACKNOWLEDGED = Counter "muster_udp_pushes_acknowledged_total" []
        "Pushes over UDP that were acknowledged";
    UDP_FAILED = Counter "muster_udp_pushes_failed_total" []
        "Pushes over UDP that were never acknowledged or could not be sent";
    UDP_REPLACED = Counter "muster_udp_pushes_replaced_total" []
        "Pushes over UDP that a newer state replaced before they were acknowledged";
    UDP_RESENT = Counter "muster_udp_pushes_resent_total" []
        "Pushes over UDP that were sent a second time";
    UDP_PENDING = Gauge "muster_udp_pushes_pending" []
        "Pushes over UDP that wait for an acknowledgement";

    // Plugins.
    PLUGIN_CALLS = Counter "muster_plugin_calls_total" ["kind", "plugin", "version", "role"]
        "Calls of a plugin; role is active or candidate";
    PLUGIN_FAULTS = Counter "muster_plugin_faults_total" ["kind", "plugin", "version", "role", "fault"]
        "Calls that ended in a plugin fault, which never changes an instance's health";
    PLUGIN_VERDICTS = Counter "muster_plugin_verdicts_total" ["kind", "plugin", "version", "role", "outcome"]
        "Verdicts of a health check";
    PLUGIN_QUARANTINED = Gauge "muster_plugin_quarantined" ["kind", "plugin", "version", "role"]
        "1 while a plugin is quarantined after repeated faults or by an operator";
    PLUGIN_P50 = Gauge "muster_plugin_p50_seconds" ["kind", "plugin", "version", "role"]
        "Median duration of recent calls";
    PLUGIN_P99 = Gauge "muster_plugin_p99_seconds" ["kind", "plugin", "version", "role"]
        "99th percentile duration of recent calls";
    PLUGIN_CPU = Counter "muster_plugin_cpu_seconds_total" ["kind", "plugin", "version", "role"]
        "CPU time used by a plugin";
    PLUGIN_MEMORY = Gauge "muster_plugin_memory_bytes" ["kind", "plugin", "version", "role"]
        "Memory of the largest instance of a plugin";
    PLUGIN_ROLLOUT = Gauge "muster_plugin_rollout" ["kind", "plugin", "stage"]
        "Always 1; the labels name a candidate version and its stage";
    PLUGIN_FILES_SKIPPED = Gauge "muster_plugin_files_skipped" []
        "Files in plugins.directory that are unusable, rejected or rolled back";
    PLUGIN_ACTIVATED = Counter "muster_plugin_versions_activated_total" []
        "Versions of plugins that became active";
    PLUGIN_ROLLED_BACK = Counter "muster_plugin_versions_rolled_back_total" ["reason"]
        "Plugin versions that were rolled back";

    // Events and hooks.
    EVENTS = Counter "muster_events_total" []
        "Events that this node derived";
    EVENT_STREAMS = Gauge "muster_event_streams" []
        "Open streams of server-sent events";
    HOOK_ACTIVE = Gauge "muster_hook_active" ["hook"]
        "1 on the member that delivers a hook's events";
    HOOK_QUEUED = Gauge "muster_hook_queued_events" ["hook"]
        "Events that are waiting or being delivered";
    HOOK_DELIVERED = Counter "muster_hook_delivered_events_total" ["hook"]
        "Events that were delivered";
    HOOK_DROPPED = Counter "muster_hook_dropped_events_total" ["hook", "reason"]
        "Events that were lost, because the queue was full or the receiver rejected them";
    HOOK_FAILURES = Counter "muster_hook_failures_total" ["hook"]
        "Delivery attempts that failed";
    HOOK_FAILING = Gauge "muster_hook_failing" ["hook"]
        "1 from three failed attempts in a row, over at least 10 s, until the next delivery";

    // The process, with the names that Prometheus's client libraries use.
    PROCESS_MEMORY = Gauge "process_resident_memory_bytes" []
        "Resident memory";
    PROCESS_VIRTUAL = Gauge "process_virtual_memory_bytes" []
        "Virtual memory; plugins reserve much more than they use";
    PROCESS_CPU = Counter "process_cpu_seconds_total" []
        "User and system CPU time";
    PROCESS_FDS = Gauge "process_open_fds" []
        "Open file descriptors";
    PROCESS_MAX_FDS = Gauge "process_max_fds" []
        "Maximum number of open file descriptors";
    PROCESS_START = Gauge "process_start_time_seconds" []
        "Start of the process, as Unix time";
}

metrics! { NACOS:
    NACOS_MONITOR = Gauge "nacos_monitor" ["module", "name"]
        "Counts of Nacos's modules";
    NACOS_SUBSCRIBERS = Gauge "nacos_config_subscriber" ["version"]
        "Clients that listen to configurations: long polls for v1, gRPC connections for v2";
    NACOS_TIMER = Summary "nacos_timer_seconds" ["module", "name"]
        "Duration of configuration reads and publishes";
    NACOS_EXCEPTIONS = Counter "nacos_exception_total" ["module", "name"]
        "Failures by kind";
    NACOS_HTTP = Summary "http_server_requests_seconds" ["method", "outcome", "status", "uri"]
        "HTTP requests, except long polls";
    NACOS_GRPC = Summary "grpc_server_requests_seconds" ["requestClass", "success"]
        "Unary gRPC requests";
    NACOS_EXECUTOR = Gauge "grpc_server_executor" ["module", "name", "type"]
        "The threads that handle requests, which HTTP and gRPC share";
    SYSTEM_CPU = Gauge "system_cpu_usage" []
        "Recent CPU utilization of the machine, or of a container with a CPU limit, from 0 to 1";
    SYSTEM_LOAD = Gauge "system_load_average_1m" []
        "One-minute load average of the machine";
}
