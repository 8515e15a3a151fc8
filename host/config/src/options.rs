//! Limits of the configuration centre.

use muster_core::model::name_rules::NameRules;
use std::time::Duration;

/// Settings of the configuration centre.
#[derive(Clone, Debug)]
pub struct ConfigOptions {
    /// The time for which history is retained. Source: Nacos `nacos.config.retention.days`.
    pub history_retention: Duration,
    /// Maximum size of the history in bytes. Above it, the largest namespaces lose their oldest records.
    pub history_bytes: u64,
    /// Capacity of the content cache.
    pub cache_bytes: u64,
    /// Maximum number of listeners per client address.
    pub max_listeners_per_client: usize,
    /// Which names may be published.
    pub names: NameRules,
}

impl Default for ConfigOptions {
    fn default() -> Self {
        Self {
            history_retention: Duration::from_secs(30 * 24 * 3600),
            history_bytes: 256 << 20,
            cache_bytes: 32 << 20,
            max_listeners_per_client: 500_000,
            names: NameRules::Strict,
        }
    }
}
