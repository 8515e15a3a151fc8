//! Long polling: a client sends its MD5s and gets a response when one is outdated.

use super::index::{ConfigIndex, ConfigListener, ListenerInfo};
use crate::ConfigService;
use crate::catch_up::Arrival;
use muster_core::Millis;
use muster_core::config::{ClientVersion, Config, ConfigKey, ConfigReader};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Notify;

/// Interval at which a poll with withheld changes checks whether the member has caught up.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(500);

/// The client of a long poll.
#[derive(Clone, Debug, Default)]
pub struct PollClient {
    /// The client's address.
    pub ip: String,
    /// The client's tag.
    pub tag: Option<String>,
}

impl PollClient {
    /// Returns the attributes that select the client's version.
    pub fn reader(&self) -> ConfigReader<'_> {
        ConfigReader { ip: &self.ip, tag: self.tag.as_deref(), ..ConfigReader::default() }
    }
}

/// A configuration that a client polls.
#[derive(Clone, Debug)]
pub struct WatchedConfig {
    /// The configuration.
    pub key: ConfigKey,
    /// MD5 of the client's content; empty if it has none.
    pub md5: String,
}

/// A pending long poll.
struct LongPoll {
    client: PollClient,
    watched: Vec<WatchedConfig>,
    /// Positions in `watched`, sorted by key on first use.
    sorted: OnceLock<Vec<usize>>,
    notify: Notify,
}

impl LongPoll {
    fn find(&self, key: &ConfigKey) -> Option<&WatchedConfig> {
        let sorted = self.sorted.get_or_init(|| {
            let mut positions: Vec<usize> = (0..self.watched.len()).collect();
            positions.sort_by_key(|at| &self.watched[*at].key);
            positions
        });
        let found = sorted.binary_search_by(|at| self.watched[*at].key.cmp(key)).ok()?;
        Some(&self.watched[sorted[found]])
    }
}

impl ConfigListener for LongPoll {
    fn changed(&self, _: &ConfigKey, _: Option<&Config>, _: Option<&Config>) {
        self.notify.notify_one();
    }

    fn has_ip(&self, ip: &str) -> bool {
        self.client.ip == ip
    }

    /// Returns `None` if the client's content is stale, as the poll is then about to complete.
    fn describe(&self, key: &ConfigKey, config: Option<&Config>) -> Option<ListenerInfo> {
        let md5 = &self.find(key)?.md5;
        let reader = self.client.reader();
        let status = ClientVersion::reported(md5, config, reader, Millis::default()).status(config, reader);
        let ip = self.client.ip.clone();
        status.stale_since.is_none().then(|| ListenerInfo {
            key: key.clone(),
            ip,
            md5: md5.clone(),
            status,
            client: Some(crate::ListenerClient { tag: self.client.tag.clone(), ..Default::default() }),
        })
    }
}

/// Unregisters the poll on drop.
struct PollRegistration<'a> {
    index: &'a ConfigIndex,
    id: u64,
    poll: Arc<LongPoll>,
}

impl Drop for PollRegistration<'_> {
    fn drop(&mut self) {
        self.poll.watched.iter().for_each(|watched| self.index.unlisten(&watched.key, self.id));
    }
}

impl ConfigIndex {
    /// Returns the indices of the outdated entries of `watched`.
    pub fn outdated(&self, client: &PollClient, watched: &[WatchedConfig]) -> Vec<usize> {
        let is_outdated =
            |watched: &WatchedConfig| self.is_outdated(&watched.key, client.reader(), &watched.md5);
        watched
            .iter()
            .enumerate()
            .filter(|(_, watched)| is_outdated(watched))
            .map(|(index, _)| index)
            .collect()
    }
}

impl ConfigService {
    /// Returns the indices of the entries of `watched` that the client should read again.
    /// A member that may be behind the client reports them only to a new client, which has no content at all.
    pub(crate) async fn changes(
        &self,
        arrival: Arrival,
        client: &PollClient,
        watched: &[WatchedConfig],
    ) -> Vec<usize> {
        let outdated = self.index.outdated(client, watched);
        if outdated.is_empty() || watched.iter().all(|watched| watched.md5.is_empty()) {
            return outdated;
        }
        let has_caught_up = self.catch_up.confirm_for_request(arrival).await;
        if has_caught_up { self.index.outdated(client, watched) } else { Vec::new() }
    }

    /// Waits until any entry of `watched` has changed, and returns their indices. The result is empty after
    /// `timeout` or on shutdown.
    pub async fn wait_for_changes(
        &self,
        client: PollClient,
        watched: Vec<WatchedConfig>,
        timeout: Duration,
    ) -> Vec<usize> {
        let index = &*self.index;
        let _counted = index.gauges.long_polls.guard();
        let poll = Arc::new(LongPoll { client, watched, sorted: OnceLock::new(), notify: Notify::new() });
        let registration = PollRegistration { index, id: index.new_listener_id(), poll };
        let poll = &registration.poll;
        for watched in &poll.watched {
            index.listen(&watched.key, registration.id, poll.clone());
        }
        let arrival = self.catch_up.arrival();
        let changed = async {
            loop {
                // Compare again after registering: a change in between sent no notification (C070).
                if index.outdated(&poll.client, &poll.watched).is_empty() {
                    poll.notify.notified().await;
                    continue;
                }
                let changes = self.changes(arrival, &poll.client, &poll.watched).await;
                if !changes.is_empty() {
                    return changes;
                }
                // This waits longer than `changes` does, which a member with a slow disk needs.
                if !self.catch_up.confirm(arrival).await {
                    tokio::time::sleep(CATCH_UP_INTERVAL).await;
                }
            }
        };
        tokio::select! {
            outdated = changed => outdated,
            () = tokio::time::sleep(timeout) => Vec::new(),
            () = index.closed() => Vec::new(),
        }
    }
}
