//! Finds the configurations whose listeners on this node have outdated content.

use muster_config::ConfigIndex;
use muster_core::Millis;
use muster_core::config::ConfigKey;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tokio::sync::Mutex;

/// A client needs a moment to fetch new content.
const GRACE: Millis = Millis::from_secs(10);
/// The search visits every listener, so its result is cached.
const TTL: Millis = Millis::from_secs(5);
/// Maximum number of configurations to report.
const MAX_CONFIGS: usize = 1_000;

/// The stale listeners of one configuration.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StaleConfig {
    pub(crate) key: ConfigKey,
    pub(crate) listeners: u64,
    pub(crate) since: Millis,
}

/// The result of a search, oldest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct StaleConfigs {
    pub(crate) items: Vec<StaleConfig>,
    pub(crate) truncated: bool,
}

#[derive(Debug)]
pub(super) struct StaleSearch {
    index: Arc<ConfigIndex>,
    cached: Mutex<Option<(Millis, StaleConfigs)>>,
}

impl StaleSearch {
    pub(super) fn new(index: Arc<ConfigIndex>) -> Self {
        Self { index, cached: Mutex::default() }
    }

    /// Returns `None` if the node is shutting down.
    pub(super) async fn run(&self, date: Millis) -> Option<StaleConfigs> {
        let mut cached = self.cached.lock().await;
        if let Some((_, found)) = cached.as_ref().filter(|(at, _)| (*at..*at + TTL).contains(&date)) {
            return Some(found.clone());
        }
        let index = self.index.clone();
        let found = tokio::task::spawn_blocking(move || search(&index, date)).await.ok()?;
        *cached = Some((date, found.clone()));
        Some(found)
    }
}

fn search(index: &ConfigIndex, date: Millis) -> StaleConfigs {
    let stale_config = |key: ConfigKey| {
        let dates = index.listeners_of(&key).into_iter().filter_map(|listener| listener.status.stale_since);
        let dates: Vec<Millis> = dates.filter(|since| date.since(*since) > GRACE).collect();
        Some(StaleConfig { since: *dates.iter().min()?, listeners: dates.len() as u64, key })
    };
    let mut items: Vec<_> = index.listened_keys().into_iter().filter_map(stale_config).collect();
    items.sort_by_key(|config| config.since);
    let truncated = items.len() > MAX_CONFIGS;
    items.truncate(MAX_CONFIGS);
    StaleConfigs { items, truncated }
}
