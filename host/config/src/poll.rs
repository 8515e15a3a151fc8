//! Long polling: a client sends its MD5s and gets a response when one is outdated.

use super::index::{Heard, Index, Listener};
use muster_core::Millis;
use muster_core::config::{Config, ConfigKey, Held, Reader};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Notify;

/// The client of a long poll.
#[derive(Clone, Debug, Default)]
pub struct Asker {
    /// The client's address.
    pub ip: String,
    /// The client's tag.
    pub tag: Option<String>,
}

impl Asker {
    /// Returns the attributes that select the client's version.
    pub fn reader(&self) -> Reader<'_> {
        Reader { ip: &self.ip, tag: self.tag.as_deref(), ..Reader::default() }
    }
}

/// A configuration that a client polls.
#[derive(Clone, Debug)]
pub struct Watched {
    /// The configuration.
    pub key: ConfigKey,
    /// MD5 of the client's content; empty if it has none.
    pub md5: String,
}

/// A pending long poll.
struct Poll {
    asker: Asker,
    watched: Vec<Watched>,
    /// Positions in `watched`, sorted by key on first use.
    sorted: OnceLock<Vec<usize>>,
    woken: Notify,
}

impl Poll {
    fn find(&self, key: &ConfigKey) -> Option<&Watched> {
        let sorted = self.sorted.get_or_init(|| {
            let mut positions: Vec<usize> = (0..self.watched.len()).collect();
            positions.sort_by_key(|at| &self.watched[*at].key);
            positions
        });
        let found = sorted.binary_search_by(|at| self.watched[*at].key.cmp(key)).ok()?;
        Some(&self.watched[sorted[found]])
    }
}

impl Listener for Poll {
    fn changed(&self, _: &ConfigKey, _: Option<&Config>, _: Option<&Config>) {
        self.woken.notify_one();
    }

    fn is_at(&self, ip: &str) -> bool {
        self.asker.ip == ip
    }

    /// Returns `None` if the client's content is stale, as the poll is then about to complete.
    fn shown(&self, key: &ConfigKey, config: Option<&Config>) -> Option<Heard> {
        let md5 = &self.find(key)?.md5;
        let reader = self.asker.reader();
        let holding = Held::said(md5, config, reader, Millis::default()).judged(config, reader);
        let ip = self.asker.ip.clone();
        holding.stale_since.is_none().then(|| Heard {
            key: key.clone(),
            ip,
            md5: md5.clone(),
            holding: Some(holding),
        })
    }
}

/// Unregisters the poll on drop.
struct Registered<'a> {
    index: &'a Index,
    number: u64,
    poll: Arc<Poll>,
}

impl Drop for Registered<'_> {
    fn drop(&mut self) {
        self.poll.watched.iter().for_each(|watched| self.index.leave(&watched.key, self.number));
    }
}

impl Index {
    /// Returns the indices of the outdated entries of `watched`.
    pub fn outdated(&self, asker: &Asker, watched: &[Watched]) -> Vec<usize> {
        let old = |watched: &Watched| self.md5(&watched.key, asker.reader()) != watched.md5;
        watched.iter().enumerate().filter(|(_, watched)| old(watched)).map(|(place, _)| place).collect()
    }

    /// Waits until any entry of `watched` is outdated, and returns their indices. The result is empty after
    /// `timeout` or on shutdown.
    pub async fn wait(&self, asker: Asker, watched: Vec<Watched>, most: Duration) -> Vec<usize> {
        let poll = Arc::new(Poll { asker, watched, sorted: OnceLock::new(), woken: Notify::new() });
        let registered = Registered { index: self, number: self.draw(), poll };
        let poll = &registered.poll;
        for watched in &poll.watched {
            self.listen(&watched.key, registered.number, poll.clone());
        }
        let changed = async {
            loop {
                // Compare again after registering: a change in between sent no notification (C-070).
                let outdated = self.outdated(&poll.asker, &poll.watched);
                if !outdated.is_empty() {
                    return outdated;
                }
                poll.woken.notified().await;
            }
        };
        tokio::select! {
            outdated = changed => outdated,
            () = tokio::time::sleep(most) => Vec::new(),
            () = self.closed() => Vec::new(),
        }
    }
}
