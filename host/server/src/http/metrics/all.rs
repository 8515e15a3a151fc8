//! Every metric of a node. `host/server/METRICS.md` is made of this, which a test holds it to.

use super::text::{Kind, Metric};

macro_rules! metrics {
    ($list:ident: $($id:ident = $kind:ident $name:literal [$($label:literal),*] $help:literal;)*) => {
        $(pub(super) const $id: Metric =
            Metric { name: $name, kind: Kind::$kind, labels: &[$($label),*], help: $help };)*

        #[cfg(test)]
        pub(super) const $list: &[&Metric] = &[$(&$id),*];
    };
}

metrics! { CURRENT:
    // the node
    UP = Gauge "muster_up" [] "1 while this node serves, 0 while it starts or refuses to";
    READY = Gauge "muster_ready" [] "1 while the readiness routes say that this node may be sent clients";
    DATA_CURRENT = Gauge "muster_data_current" [] "1 once the durable data have been up to date since this start";
    WRITES_POSSIBLE = Gauge "muster_writes_possible" [] "1 while persistent instances can be registered through this node: its group has a leader that a majority answers";
    NUMBERS_KNOWN = Gauge "muster_numbers_known" [] "1 when the naming loop answered in time; without it the numbers of the registry are left out";
    BUILD_INFO = Gauge "muster_build_info" ["version", "arch"] "Always 1; which program this is";
    LOG_HELD = Counter "muster_log_held_lines_total" [] "Lines of the Raft library that repeated earlier ones and were not written to the log";

    // the registry
    SERVICES = Gauge "muster_services" [] "Services";
    INSTANCES = Gauge "muster_instances" [] "Registered instances";
    SUBSCRIPTIONS = Gauge "muster_subscriptions" [] "Subscriptions of clients";
    CLIENTS = Gauge "muster_clients" [] "Clients that published or subscribed: connections, and addresses over HTTP";
    HELD_EMPTY_PUSHES = Counter "muster_held_empty_pushes_total" [] "Pushes of empty lists that were held back because nobody had registered since the start";
    HELD_SERVICES = Gauge "muster_held_services" [] "Services whose empty list is held back now";
    REMEMBERED = Gauge "muster_remembered_instances" [] "Instances shown because an earlier run of this node knew them, not registered since";

    // configurations
    CONFIGS = Gauge "muster_configurations" [] "Configurations, with a version for everybody or for some";
    CONFIGS_LISTENED = Gauge "muster_configurations_listened" [] "Configurations that a client of this node listens to";

    // checks
    CHECK_TARGETS = Gauge "muster_check_targets" [] "Targets of health checks that this node checks";
    CHECKS_RUNNING = Gauge "muster_checks_running" [] "Checks that run now";
    CHECKS_WAITING = Gauge "muster_checks_waiting" [] "Checks that are due and wait for room";
    CHECKS_OVERLAPPED = Counter "muster_checks_overlapped_total" [] "Checks that were due while the former one of their target still ran";
    LATENESS = Histogram "muster_check_lateness_seconds" [] "How late checks started";
    DAMPED = Gauge "muster_health_damped" [] "Instances held unhealthy because they turn too often";
    DAMPED_TOTAL = Counter "muster_health_damped_total" [] "How often an instance began to be held unhealthy for that";
    WARNED = Gauge "muster_health_warnings" ["namespace", "group", "service"] "Instances that their check passes with a warning, as the member tells that checks them; at most 1,000 services";

    // durable data
    RAFT_ROLE = Gauge "muster_raft_role" ["role"] "1 for what this node does in the Raft group, 0 for the other roles";
    RAFT_TERM = Gauge "muster_raft_term" [] "The current term";
    RAFT_ELECTIONS = Counter "muster_raft_elections_total" [] "Terms that began since the start of this node; each is an election, won or not";
    RAFT_LEADER = Gauge "muster_raft_leader" ["id", "address"] "Always 1; who leads. Missing while nobody is known to";
    RAFT_VOTERS = Gauge "muster_raft_voters" [] "Members of the group that vote; a majority of them is needed to write";
    RAFT_LEARNERS = Gauge "muster_raft_learners" [] "Members of the group that receive the log and do not vote yet";
    RAFT_MAJORITY_AGE = Gauge "muster_raft_majority_age_seconds" [] "On the leader: time since a majority last answered it";
    RAFT_LAG = Gauge "muster_raft_lag_entries" ["id", "address"] "On the leader: entries of the log that a member does not have yet";
    RAFT_LAST_LOG = Gauge "muster_raft_last_log_index" [] "Index of the last entry in the log";
    RAFT_COMMITTED = Gauge "muster_raft_committed_index" [] "Index of the last entry that is known to be on a majority";
    RAFT_APPLIED = Gauge "muster_raft_applied_index" [] "Index of the last entry that is in the rows";
    RAFT_SNAPSHOT = Gauge "muster_raft_snapshot_index" [] "Index of the last entry in the snapshot";
    RAFT_LOG = Gauge "muster_raft_log_bytes" [] "Size of the entries in the log, at most a minute old";
    RAFT_FSYNCS = Counter "muster_raft_fsyncs_total" [] "Times that muster.redb was synced to its disk; writes that wait together share one";
    RAFT_QUARANTINED = Gauge "muster_raft_quarantined" [] "Committed commands that this node could not apply; muster raft doctor says what to do";
    RAFT_CORRUPT = Gauge "muster_raft_corrupt" [] "1 once this node has found corruption in its data file; muster status says what to do";
    DATA_FILE = Gauge "muster_data_file_bytes" [] "Size of muster.redb: log and rows. Missing when the file is";
    DISK_FREE = Gauge "muster_disk_free_bytes" [] "What this node may still write where its data are";
    DISK_SIZE = Gauge "muster_disk_size_bytes" [] "Size of the file system that its data are on";

    // members
    MEMBERS = Gauge "muster_members" [] "Servers in the member list, this one among them";
    PEERS_CONNECTED = Gauge "muster_peers_connected" [] "Other members that there is a connection to";
    PEER_SENT = Counter "muster_peer_sent_bytes_total" [] "Bytes sent to other members, before encryption";
    PEER_RECEIVED = Counter "muster_peer_received_bytes_total" [] "Bytes received from other members, after decryption";
    PEER_DROPPED = Counter "muster_peer_dropped_total" [] "Messages to other members that no connection took";
    LOOKUP = Gauge "muster_lookup" ["type"] "Always 1; where the member list comes from";
    LOOKUP_HEALTHY = Gauge "muster_lookup_healthy" [] "0 after twelve failures in a row, until the source answers";
    LOOKUP_KEPT = Gauge "muster_lookup_from_kept_list" [] "1 while the member list is the one kept from an earlier run";
    LOOKUP_IN_A_ROW = Gauge "muster_lookup_failures_in_a_row" [] "Lookups that failed since the last that did not";
    LOOKUP_FAILURES = Counter "muster_lookup_failures_total" [] "Lookups that failed";
    LOOKUP_SWITCHES = Counter "muster_lookup_switches_total" [] "How often an operator gave the running node another source";

    // ephemeral data between members
    DISTRO_PUBLICATIONS = Gauge "muster_distro_publications" [] "What clients of all members published, as this node has it";
    DISTRO_TOMBSTONES = Gauge "muster_distro_tombstones" [] "What was withdrawn and is remembered until all members know";
    DISTRO_UNACKNOWLEDGED = Gauge "muster_distro_unacknowledged" [] "Publications that other members have not acknowledged yet";
    DISTRO_REPEATED = Counter "muster_distro_repeated_total" [] "Changes that were sent again";
    DISTRO_MERGED = Counter "muster_distro_merged_total" [] "Records of other members that were news";
    DISTRO_DIFFERENCES = Counter "muster_distro_differences_total" [] "Differences that comparing digests with another member found";
    DISTRO_OBJECTIONS = Counter "muster_distro_objections_total" [] "Removals by other members that this node objected to, because it hears the client";
    DISTRO_DISBELIEVED = Counter "muster_distro_disbelieved_total" [] "Records with a time so far ahead that they were not believed";

    // requests
    HTTP_REQUESTS = Counter "muster_http_requests_total" ["method", "route", "code"] "HTTP requests by pattern of the route and class of the status";
    HTTP_TOOK = Histogram "muster_http_request_duration_seconds" ["method", "route"] "Time from the head of an HTTP request to its answer";
    GRPC_REQUESTS = Counter "muster_grpc_requests_total" ["type", "outcome"] "Unary gRPC requests; refused is the client's doing, failed this node's";
    GRPC_TOOK = Histogram "muster_grpc_request_duration_seconds" ["type"] "Time from a whole gRPC request to its answer";
    GRPC_CONNECTIONS = Gauge "muster_grpc_connections" [] "Connections of gRPC clients";
    GRPC_HELD = Gauge "muster_grpc_held_bytes" [] "Bytes of gRPC requests that are being received or answered";
    GRPC_REFUSED = Counter "muster_grpc_connections_refused_total" [] "Connections that were closed because of a limit";
    GRPC_HANDSHAKES = Counter "muster_grpc_handshakes_failed_total" [] "Connections on which no TLS could be agreed";
    GRPC_RESETS = Counter "muster_grpc_resets_total" [] "Clients that were asked to go to another member";

    // pushes
    GRPC_ACKNOWLEDGED = Counter "muster_grpc_pushes_acknowledged_total" [] "Pushes over gRPC that were acknowledged";
    GRPC_FAILED = Counter "muster_grpc_pushes_failed_total" [] "Pushes over gRPC that failed or were not acknowledged in time; each is made again";
    GRPC_DROPPED = Counter "muster_grpc_pushes_dropped_total" [] "Pushes over gRPC that were not made because too many waited";
    GRPC_LATENCY = Histogram "muster_grpc_push_latency_seconds" [] "Time from a change to the acknowledgement of its push; half a second is the push delay";
    UDP_PUSHES = Counter "muster_udp_pushes_total" [] "Pushes over UDP, each counted once";
    UDP_ACKNOWLEDGED = Counter "muster_udp_pushes_acknowledged_total" [] "Pushes over UDP that were acknowledged";
    UDP_FAILED = Counter "muster_udp_pushes_failed_total" [] "Pushes over UDP that were never acknowledged or could not be sent";
    UDP_REPLACED = Counter "muster_udp_pushes_replaced_total" [] "Pushes over UDP that a newer state replaced before they were acknowledged";
    UDP_RESENT = Counter "muster_udp_pushes_resent_total" [] "Pushes over UDP that were sent a second time";
    UDP_PENDING = Gauge "muster_udp_pushes_pending" [] "Pushes over UDP that wait for an acknowledgement";

    // plugins
    PLUGIN_CALLS = Counter "muster_plugin_calls_total" ["kind", "plugin", "version", "role"] "Calls of a plugin; role is active, or candidate for a version on its way";
    PLUGIN_FAULTS = Counter "muster_plugin_faults_total" ["kind", "plugin", "version", "role", "fault"] "Calls that ended in a fault of the plugin, which changes no instance";
    PLUGIN_VERDICTS = Counter "muster_plugin_verdicts_total" ["kind", "plugin", "version", "role", "outcome"] "What a health check concluded";
    PLUGIN_QUARANTINED = Gauge "muster_plugin_quarantined" ["kind", "plugin", "version", "role"] "1 while a plugin is not called, because it kept failing or was called off";
    PLUGIN_P50 = Gauge "muster_plugin_p50_seconds" ["kind", "plugin", "version", "role"] "Half of the latest calls took at most so long";
    PLUGIN_P99 = Gauge "muster_plugin_p99_seconds" ["kind", "plugin", "version", "role"] "99 of 100 of the latest calls took at most so long";
    PLUGIN_CPU = Counter "muster_plugin_cpu_seconds_total" ["kind", "plugin", "version", "role"] "Time that a plugin computed";
    PLUGIN_MEMORY = Gauge "muster_plugin_memory_bytes" ["kind", "plugin", "version", "role"] "Memory of the largest instance of a plugin";
    PLUGIN_ROLLOUT = Gauge "muster_plugin_rollout" ["kind", "plugin", "stage"] "Always 1; a version on its way, and how far it is";
    PLUGIN_ACTIVATED = Counter "muster_plugin_versions_activated_total" [] "Versions of plugins that became active";
    PLUGIN_ROLLED_BACK = Counter "muster_plugin_versions_rolled_back_total" ["reason"] "Versions of plugins that were given up";

    // the process, under the names that Prometheus's client libraries use
    PROCESS_MEMORY = Gauge "process_resident_memory_bytes" [] "Resident memory";
    PROCESS_VIRTUAL = Gauge "process_virtual_memory_bytes" [] "Virtual memory; plugins reserve much more than they use";
    PROCESS_CPU = Counter "process_cpu_seconds_total" [] "CPU time, of user and system";
    PROCESS_FDS = Gauge "process_open_fds" [] "Open file descriptors";
    PROCESS_MAX_FDS = Gauge "process_max_fds" [] "Most file descriptors that may be open";
    PROCESS_START = Gauge "process_start_time_seconds" [] "Start of the process, as Unix time";
}

metrics! { FORMER:
    LATENESS_MS = Histogram "muster_check_lateness_ms" [] "muster_check_lateness_seconds, in milliseconds";
    GRPC_LATENCY_MS = Histogram "muster_grpc_push_latency_ms" [] "muster_grpc_push_latency_seconds, in milliseconds";
    PLUGIN_P50_US = Gauge "muster_plugin_p50_microseconds" ["kind", "plugin", "version", "role"] "muster_plugin_p50_seconds, in microseconds";
    PLUGIN_P99_US = Gauge "muster_plugin_p99_microseconds" ["kind", "plugin", "version", "role"] "muster_plugin_p99_seconds, in microseconds";
    PLUGIN_CPU_MS = Counter "muster_plugin_cpu_milliseconds_total" ["kind", "plugin", "version", "role"] "muster_plugin_cpu_seconds_total, in milliseconds";
}
