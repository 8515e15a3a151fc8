//! The figures that the naming state reports as metrics.

use super::writes::WriteCounts;
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::cluster::plugin_failure::LastingFailures;

/// Statistics of the naming state.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NamingCounters {
    /// Services.
    pub services: usize,
    /// Registered instances.
    pub instances: usize,
    /// Subscriptions.
    pub subscriptions: usize,
    /// Clients of every kind.
    pub clients: usize,
    /// Clients that are gRPC connections.
    pub connections: usize,
    /// HTTP clients with ephemeral instances or UDP subscriptions.
    pub ephemeral_addresses: usize,
    /// HTTP clients with persistent instances.
    pub persistent_addresses: usize,
    /// Health-check targets.
    pub targets: usize,
    /// Running probes.
    pub checks_running: usize,
    /// Probes queued behind a concurrency limit.
    pub checks_waiting: usize,
    /// The recent delay of queued checks beyond what their settings allow; `None` if they are on time.
    pub checks_late_by: Option<Millis>,
    /// Since when the oldest result of a check has waited for its durable write.
    pub verdicts_waiting_since: Option<Millis>,
    /// The background writes of each [`WriteKind`](super::WriteKind).
    pub writes: [WriteCounts; 2],
    /// Targets held unhealthy by flap damping.
    pub damped: usize,
    /// Number of times that suppression began.
    pub damped_total: u64,
    /// Number of targets with a warning, for at most 1,000 services.
    pub warned: Vec<(ServiceKey, usize)>,
    /// Number of services with such a target.
    pub warned_services: usize,
    /// Number of targets whose check gives no verdicts, for at most 1,000 services.
    pub unchecked: Vec<(ServiceKey, usize)>,
    /// Some of those targets, with the cause. Their times are those of the naming state, not dates.
    pub unchecked_instances: LastingFailures,
    /// Results that instances got from the probe of another instance.
    pub checks_shared: u64,
    /// Probes skipped because the previous one was still running.
    pub checks_overlapped: u64,
    /// Services whose push waits for the push delay or for a retry.
    pub pending_pushes: usize,
    /// Pushes of empty lists held back during the restart hold.
    pub held_empty_pushes: u64,
    /// Services whose empty list is currently held back.
    pub held_services: usize,
    /// Last-known instances that have not registered again.
    pub last_known: usize,
    /// Those of them that are imported from another registry.
    pub imported: usize,
}
