//! Limits and syntax checks of the configuration centre.

use muster_core::config::SyntaxRules;
use std::time::Duration;

/// How much is kept, and what is looked at.
#[derive(Clone, Debug)]
pub struct Options {
    /// how long changes of the past are kept. Source: Nacos `nacos.config.retention.days`
    pub past: Duration,
    /// bytes of history; above it, the largest namespaces lose their oldest records
    pub past_bytes: u64,
    /// bytes of texts that are kept in memory for the next reader
    pub cache: u64,
    /// listeners that one address may have
    pub max_listeners_per_client: usize,
    /// which texts are read before they are published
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
