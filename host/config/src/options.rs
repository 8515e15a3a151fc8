//! Limits and syntax checks of the configuration centre.

use muster_core::config::SyntaxRules;
use std::time::Duration;

/// Settings of the configuration centre.
#[derive(Clone, Debug)]
pub struct Options {
    /// How long history is retained. Source: Nacos `nacos.config.retention.days`.
    pub past: Duration,
    /// Bytes of history; above it, the largest namespaces lose their oldest records.
    pub past_bytes: u64,
    /// Capacity of the content cache.
    pub cache: u64,
    /// Listeners that one address may have.
    pub max_listeners_per_client: usize,
    /// Which contents are syntax-checked before publishing.
    pub syntax: SyntaxRules,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            past: Duration::from_secs(30 * 24 * 3600),
            past_bytes: 256 << 20,
            cache: 32 << 20,
            max_listeners_per_client: 500_000,
            syntax: SyntaxRules::default(),
        }
    }
}
