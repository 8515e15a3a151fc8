//! Cache of the addresses of instances that are registered by host name.
//!
//! Queries read it without blocking, and request what is missing or expired from one background task. That
//! task outlives the query, so the result of a slow name server serves the next one.

use crate::sources::HostAddresses;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use muster_base::clock::Clock;
use muster_core::Millis;
use muster_wasm::ResolveError;
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::time::Duration;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The time from the start of a lookup for which queries wait for it. CoreDNS gives up on a server after 2 s.
pub(crate) const MAX_WAIT: Millis = Millis::from_secs(1);
/// Maximum number of names. Further names are not known until others have expired.
const MAX_NAMES: usize = 16_384;
/// Maximum number of concurrent lookups: a quarter of the threads that health checks use too.
const MAX_LOOKUPS: usize = 64;
/// The time for which a result is served while the name server fails (RFC 8767).
const MAX_STALE: Millis = Millis::from_secs(600);
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
struct Entry {
    addresses: HostAddresses,
    /// When `addresses` were resolved.
    resolved_at: Millis,
    /// When to resolve the name again.
    expires_at: Millis,
    /// When the pending lookup was requested, and a token that is cancelled at its end.
    lookup: Option<(Millis, CancellationToken)>,
}

#[derive(Debug, Default)]
struct Names {
    entries: HashMap<String, Entry>,
    /// Names whose lookup has not started. Each has an entry, which bounds the queue.
    queue: VecDeque<String>,
}

#[derive(Debug)]
pub(crate) struct HostCache {
    names: Mutex<Names>,
    requested: Notify,
    ttl: Millis,
}

impl HostCache {
    /// Creates a cache whose results last for `ttl`, and for at least [`MAX_WAIT`].
    pub(crate) fn new(ttl: Millis) -> Self {
        Self { names: Mutex::default(), requested: Notify::new(), ttl: ttl.max(MAX_WAIT) }
    }

    /// Returns what is known of a name, and the end of its lookup if that is worth waiting for.
    pub(crate) fn get(&self, name: &str, now: Millis) -> (HostAddresses, Option<CancellationToken>) {
        let Names { entries, queue } = &mut *self.names.lock();
        if entries.len() >= MAX_NAMES && !entries.contains_key(name) {
            return (None, None);
        }
        let entry = entries.entry(name.to_owned()).or_default();
        if entry.lookup.is_none() && now >= entry.expires_at {
            entry.lookup = Some((now, CancellationToken::new()));
            queue.push_back(name.to_owned());
            self.requested.notify_one();
        }
        let recent = entry.lookup.as_ref().filter(|(start, _)| now.since(*start) < MAX_WAIT);
        let addresses =
            entry.addresses.clone().filter(|_| now.since(entry.resolved_at) < self.ttl + MAX_STALE);
        (addresses, recent.map(|(_, end)| end.clone()))
    }

    /// Resolves the requested names with the system resolver, as health checks do. Never returns.
    pub(crate) async fn run(&self, clock: &Clock) {
        let mut lookups = FuturesUnordered::new();
        let mut sweeps = tokio::time::interval(SWEEP_INTERVAL);
        loop {
            while lookups.len() < MAX_LOOKUPS
                && let Some(name) = self.next_request()
            {
                lookups.push(async move { (muster_wasm::resolve(&name).await, name) });
            }
            tokio::select! {
                Some((result, name)) = lookups.next() => {
                    let addresses = match result {
                        Ok(addresses) => Some(addresses),
                        Err(ResolveError::Missing(_)) => Some([].into()),
                        Err(ResolveError::Unknown(error)) => {
                            tracing::debug!(
                                host = name,
                                error,
                                "failed to resolve the host name of an instance"
                            );
                            None
                        }
                    };
                    self.finish(&name, addresses, clock.now());
                }
                () = self.requested.notified() => {}
                _ = sweeps.tick() => self.sweep(clock.now()),
            }
        }
    }

    fn next_request(&self) -> Option<String> {
        self.names.lock().queue.pop_front()
    }

    fn finish(&self, name: &str, addresses: HostAddresses, now: Millis) {
        let mut names = self.names.lock();
        let Some(entry) = names.entries.get_mut(name) else { return };
        entry.expires_at = now + if addresses.is_some() { self.ttl } else { MAX_WAIT };
        if addresses.is_some() {
            entry.addresses = addresses;
            entry.resolved_at = now;
        }
        if let Some((_, end)) = entry.lookup.take() {
            end.cancel();
        }
    }

    /// Forgets the names that nobody asks for; in a full cache, as soon as they expire.
    fn sweep(&self, now: Millis) {
        let entries = &mut self.names.lock().entries;
        let grace = if entries.len() < MAX_NAMES { MAX_STALE } else { Millis::default() };
        entries.retain(|_, entry| entry.lookup.is_some() || now < entry.expires_at + grace);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::IpAddr;

    const fn at(seconds: u64) -> Millis {
        Millis::from_secs(seconds)
    }

    #[test]
    fn addresses_outlast_a_failing_name_server_for_a_while() {
        let (cache, addresses) = (HostCache::new(at(5)), Some([IpAddr::from([127, 0, 0, 9])].into()));
        let (unknown, end) = cache.get("db", at(0));
        assert!(
            unknown.is_none() && cache.get("db", at(1)).1.is_none(),
            "a slow lookup delays no more queries"
        );
        assert_eq!((cache.next_request(), cache.next_request()), (Some("db".into()), None));
        cache.finish("db", addresses.clone(), at(2));
        assert!(end.unwrap().is_cancelled());
        assert_eq!((cache.get("db", at(6)).0, cache.next_request()), (addresses.clone(), None));
        assert!(cache.get("db", at(7)).1.is_some(), "an expired result is resolved again");
        cache.finish("db", None, at(8));
        assert_eq!(cache.get("db", at(606)).0, addresses);
        assert_eq!(cache.get("db", at(607)).0, None);
    }

    #[test]
    fn full_cache_takes_new_names_once_others_expire() {
        let cache = HostCache::new(at(5));
        (0..=MAX_NAMES).for_each(|index| drop(cache.get(&format!("h{index}"), at(0))));
        let requests: Vec<_> = std::iter::from_fn(|| cache.next_request()).collect();
        assert_eq!(requests.len(), MAX_NAMES);
        for name in requests {
            cache.finish(&name, Some([].into()), at(1));
        }
        cache.sweep(at(6));
        assert!(cache.get("new", at(6)).1.is_some());
    }
}
