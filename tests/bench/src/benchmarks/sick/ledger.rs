//! Records the subscribers' lists, and the delay until each change reaches them.

use crate::cluster::MEMBERS;
use crate::grpc::payload::Payload;
use anyhow::Context;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;
use tokio::time::{Duration, Instant};

/// One starts at each member.
pub(super) const SUBSCRIBERS: usize = MEMBERS;
/// The providers below this address never fail or stop.
pub(super) const FIRST_TRANSIENT: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 0);

/// The healthy instances of one service, for each subscriber.
type Lists = [BTreeSet<Ipv4Addr>; SUBSCRIBERS];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Push {
    service_info: ServiceInfo,
}

#[derive(Deserialize)]
struct ServiceInfo {
    name: String,
    hosts: Vec<Host>,
}

#[derive(Deserialize)]
struct Host {
    ip: Ipv4Addr,
    healthy: bool,
}

/// The kind of change in a provider's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Start,
    Failure,
    Kill,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    pub(super) event: Event,
    pub(super) start: Instant,
    /// `None` until it has reached all subscribers.
    pub(super) delay: Option<Duration>,
}

#[derive(Debug)]
pub(super) struct Ledger {
    services: BTreeMap<String, watch::Sender<Lists>>,
    changes: Mutex<Vec<Change>>,
    /// Pushes that took a steady provider from a list.
    wrong_removals: AtomicUsize,
    emptied_lists: AtomicUsize,
}

impl Ledger {
    pub(super) fn new(services: impl IntoIterator<Item = String>) -> Self {
        Self {
            services: services.into_iter().map(|name| (name, watch::Sender::default())).collect(),
            changes: Mutex::default(),
            wrong_removals: AtomicUsize::new(0),
            emptied_lists: AtomicUsize::new(0),
        }
    }

    pub(super) fn services(&self) -> impl Iterator<Item = &str> {
        self.services.keys().map(String::as_str)
    }

    pub(super) fn receive(&self, subscriber: usize, push: &Payload) -> anyhow::Result<()> {
        if push.kind() != "NotifySubscriberRequest" {
            return Ok(());
        }
        let ServiceInfo { name, hosts } = serde_json::from_slice::<Push>(push.json())?.service_info;
        let healthy = hosts.iter().filter(|host| host.healthy).map(|host| host.ip).collect();
        self.replace(subscriber, name.rsplit("@@").next().unwrap_or_default(), healthy)
    }

    fn replace(&self, subscriber: usize, service: &str, new: BTreeSet<Ipv4Addr>) -> anyhow::Result<()> {
        self.lists(service)?.send_modify(|lists| {
            let old = &mut lists[subscriber];
            let lost_steady = old.range(..FIRST_TRANSIENT).any(|ip| !new.contains(ip));
            self.wrong_removals.fetch_add(lost_steady.into(), Ordering::Relaxed);
            self.emptied_lists.fetch_add((new.is_empty() && !old.is_empty()).into(), Ordering::Relaxed);
            *old = new;
        });
        Ok(())
    }

    fn lists(&self, service: &str) -> anyhow::Result<&watch::Sender<Lists>> {
        self.services.get(service).with_context(|| format!("nobody subscribed to {service}"))
    }

    /// Returns whether all subscribers have this instance.
    pub(super) fn is_listed(&self, service: &str, ip: Ipv4Addr) -> anyhow::Result<bool> {
        Ok(self.lists(service)?.borrow().iter().all(|list| list.contains(&ip)))
    }

    /// Returns how often an address of `range` is in a subscriber's list.
    pub(super) fn count_listed(&self, range: &Range<Ipv4Addr>) -> usize {
        let count = |lists: &Lists| lists.iter().map(|list| list.range(range.clone()).count()).sum::<usize>();
        self.services.values().map(|lists| count(&lists.borrow())).sum()
    }

    /// Waits until all subscribers have this instance or, without `is_listed`, none has.
    pub(super) async fn until(&self, service: &str, ip: Ipv4Addr, is_listed: bool) -> anyhow::Result<()> {
        let mut lists = self.lists(service)?.subscribe();
        lists.wait_for(|lists| lists.iter().all(|list| list.contains(&ip) == is_listed)).await?;
        Ok(())
    }

    /// Records a change that starts now, and has reached all subscribers after `arrival`.
    pub(super) async fn time(
        &self,
        event: Event,
        arrival: impl Future<Output = anyhow::Result<()>>,
    ) -> anyhow::Result<()> {
        let start = Instant::now();
        let index = {
            let mut changes = self.lock_changes();
            changes.push(Change { event, start, delay: None });
            changes.len() - 1
        };
        arrival.await?;
        self.lock_changes()[index].delay = Some(start.elapsed());
        Ok(())
    }

    /// Returns the changes that started in `period`.
    pub(super) fn changes(&self, period: &Range<Instant>) -> Vec<Change> {
        self.lock_changes().iter().filter(|change| period.contains(&change.start)).copied().collect()
    }

    /// Returns the failures that started in `period`.
    pub(super) fn failures(&self, period: &Range<Instant>) -> Vec<Change> {
        self.changes(period).into_iter().filter(|change| change.event == Event::Failure).collect()
    }

    fn lock_changes(&self) -> MutexGuard<'_, Vec<Change>> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn wrong_removals(&self) -> usize {
        self.wrong_removals.load(Ordering::Relaxed)
    }

    pub(super) fn emptied_lists(&self) -> usize {
        self.emptied_lists.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_loss_of_a_steady_provider_is_wrong() {
        let ledger = Ledger::new(["a".into()]);
        let steady = Ipv4Addr::LOCALHOST;
        let counts_after = |list: &[Ipv4Addr]| {
            ledger.replace(0, "a", list.iter().copied().collect()).unwrap();
            [ledger.wrong_removals(), ledger.emptied_lists()]
        };
        assert_eq!(counts_after(&[]), [0, 0]);
        assert_eq!(counts_after(&[steady, FIRST_TRANSIENT]), [0, 0]);
        assert_eq!(counts_after(&[steady]), [0, 0]);
        assert_eq!(counts_after(&[FIRST_TRANSIENT]), [1, 0]);
        assert_eq!(counts_after(&[]), [1, 1]);
    }
}
