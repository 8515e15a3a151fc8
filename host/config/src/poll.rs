//! Long polls: a client says what it has, and is answered when that is out of date.

use super::index::{Heard, Index, Listener};
use muster_core::Millis;
use muster_core::config::{Config, ConfigKey, Held, Reader};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Notify;

/// Who asks.
#[derive(Clone, Debug, Default)]
pub struct Asker {
    /// its address
    pub ip: String,
    /// its tag
    pub tag: Option<String>,
}

impl Asker {
    /// As a reader.
    pub fn reader(&self) -> Reader<'_> {
        Reader { ip: &self.ip, tag: self.tag.as_deref(), ..Reader::default() }
    }
}

/// A configuration that a client has.
#[derive(Clone, Debug)]
pub struct Watched {
    /// which one
    pub key: ConfigKey,
    /// of the text that it has; blank when it has none
    pub md5: String,
}

/// A client that waits.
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

    /// None where its text is stale: then it is being answered, and listens no more.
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

/// Leaves when it ends, however it ends.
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
    /// Which of `watched` are out of date, by their places.
    pub fn outdated(&self, asker: &Asker, watched: &[Watched]) -> Vec<usize> {
        let old = |watched: &Watched| self.md5(&watched.key, asker.reader()) != watched.md5;
        watched.iter().enumerate().filter(|(_, watched)| old(watched)).map(|(place, _)| place).collect()
    }

    /// Waits until some of `watched` are out of date, for at most `most`. Answers their places; none when nothing changed.
    pub async fn wait(&self, asker: Asker, watched: Vec<Watched>, most: Duration) -> Vec<usize> {
        let poll = Arc::new(Poll { asker, watched, sorted: OnceLock::new(), woken: Notify::new() });
        let registered = Registered { index: self, number: self.draw(), poll };
        let poll = &registered.poll;
        for watched in &poll.watched {
            self.listen(&watched.key, registered.number, poll.clone());
        }
        let changed = async {
            loop {
                // Compared once more after registering: what changed in between woke nobody (C-070).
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
