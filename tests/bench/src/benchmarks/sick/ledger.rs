//! What the subscribers were told, and how long each failure took to reach them.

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

#[derive(Clone, Copy, Debug)]
pub(super) struct Failure {
    pub(super) start: Instant,
    /// `None` while a subscriber still has the instance.
    pub(super) delay: Option<Duration>,
}

#[derive(Debug)]
pub(super) struct Ledger {
    services: BTreeMap<String, watch::Sender<Lists>>,
    failures: Mutex<Vec<Failure>>,
    /// Pushes that took a steady provider from a list.
    wrong_removals: AtomicUsize,
    emptied_lists: AtomicUsize,
}

impl Ledger {
    pub(super) fn new(services: impl IntoIterator<Item = String>) -> Self {
        Self {
            services: services.into_iter().map(|name| (name, watch::Sender::default())).collect(),
            failures: Mutex::default(),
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

    /// Waits until all subscribers have this instance or, without `is_listed`, none has.
    pub(super) async fn until(&self, service: &str, ip: Ipv4Addr, is_listed: bool) -> anyhow::Result<()> {
        let mut lists = self.lists(service)?.subscribe();
        lists.wait_for(|lists| lists.iter().all(|list| list.contains(&ip) == is_listed)).await?;
        Ok(())
    }

    /// Records a failure that starts now, and ends with `removal`.
    pub(super) async fn time(&self, removal: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
        let start = Instant::now();
        let index = {
            let mut failures = self.lock_failures();
            failures.push(Failure { start, delay: None });
            failures.len() - 1
        };
        removal.await?;
        self.lock_failures()[index].delay = Some(start.elapsed());
        Ok(())
    }

    /// Returns the failures that started in `period`.
    pub(super) fn failures(&self, period: &Range<Instant>) -> Vec<Failure> {
        self.lock_failures().iter().filter(|failure| period.contains(&failure.start)).copied().collect()
    }

    fn lock_failures(&self) -> MutexGuard<'_, Vec<Failure>> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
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
