//! Settings of the naming state.

use super::{ISOLATION_GRACE, PUSH_DELAY, ProbeLimits, Protection, Quotas, RECONNECT_GRACE, SOURCE_GRACE};
use crate::base::targets::TargetAllowList;
use crate::base::time::Millis;
use crate::checks::health::CheckRules;

/// Default time for providers to register again after a start. SDKs reconnect after at most 5 s of silence
/// and redo registrations every 3 s; 1.x clients send a heartbeat every 5 s.
pub const RESTART_HOLD: Millis = Millis::from_secs(60);

/// Settings of the naming state.
#[derive(Clone, Debug)]
pub struct NamingOptions {
    /// Minimum time between two pushes of a service's changes. A single change is not delayed.
    pub push_delay: Millis,
    /// The rule for the protection threshold in the lists of subscribers.
    pub protection: Protection,
    /// Interval of the scan for empty services. Source: Nacos `nacos.naming.clean.empty-service.interval`.
    pub empty_service_interval: Millis,
    /// The time for which an empty service is kept. Source: Nacos `…clean.empty-service.expired-time`.
    pub empty_service_expiry: Millis,
    /// The time for which metadata outlives its service or instance. Source: Nacos
    /// `…clean.expired-metadata.expired-time`.
    pub metadata_expiry: Millis,
    /// Whether instances without heartbeats are removed. Source: Nacos `nacos.naming.expireInstance`.
    pub expire_instance: bool,
    /// Concurrency limits of probes.
    pub probe_limits: ProbeLimits,
    /// Limits on what clients accumulate.
    pub quotas: Quotas,
    /// Parameters of health checks.
    pub rules: CheckRules,
    /// Allow-list of check targets.
    pub targets: TargetAllowList,
    /// Start time of this node.
    pub started: Millis,
    /// The time after the start in which last-known instances are served and empty lists are held back.
    pub restart_hold: Millis,
    /// The time for which the instances of a connection stay listed when it was not the client that ended it.
    pub reconnect_grace: Millis,
    /// The time for which a member without a quorum keeps the instances of the members that it cannot hear.
    pub isolation_grace: Millis,
    /// The time for which imported instances stay listed during a migration while their source is silent.
    pub source_grace: Millis,
    /// Seed for first delays and jitter.
    pub seed: u64,
}

impl Default for NamingOptions {
    fn default() -> Self {
        Self {
            push_delay: PUSH_DELAY,
            protection: Protection::default(),
            empty_service_interval: Millis::from_secs(60),
            empty_service_expiry: Millis::from_secs(60),
            metadata_expiry: Millis::from_secs(60),
            expire_instance: true,
            probe_limits: ProbeLimits::default(),
            quotas: Quotas::default(),
            rules: CheckRules::default(),
            targets: TargetAllowList::default(),
            started: Millis(0),
            restart_hold: RESTART_HOLD,
            reconnect_grace: RECONNECT_GRACE,
            isolation_grace: ISOLATION_GRACE,
            source_grace: SOURCE_GRACE,
            seed: 1,
        }
    }
}
