//! The processes that work, the lists that they hold, and the counts of the current step.

use super::decoder::List;
use super::journal::Journal;
use super::layout::{Layout, Replica};
use std::collections::{BTreeMap, HashSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use tokio::time::Instant;

/// Counts of the messages that the clients received during one step.
#[derive(Debug, Default)]
pub(super) struct Counts {
    pub(super) pushes: usize,
    /// Pushes with the same instances, and the same health, as the list that their subscriber had.
    pub(super) repeats: usize,
    /// Bytes that the clients read from their sockets.
    pub(super) bytes: usize,
    /// Connections that the clients lost or gave up.
    pub(super) reconnects: usize,
    pub(super) last_push: Option<Instant>,
    pub(super) last_subscription: Option<Instant>,
    pub(super) restart: Option<RestartCounts>,
}

/// The counts that need a step in which no instance changes.
#[derive(Debug)]
pub(super) struct RestartCounts {
    /// Pushes to the clients of the members that kept running.
    pub(super) bystander_pushes: usize,
    /// The fewest working instances that any list showed as healthy.
    pub(super) fewest_working: usize,
    /// The service and address of each working instance that a list lacked, or showed as unhealthy.
    lost: HashSet<(usize, Ipv4Addr)>,
}

#[derive(Debug)]
struct Subscriber {
    /// The member at which it has all its registrations and subscriptions.
    member: Option<usize>,
    is_bystander: bool,
    /// The list that arrived last, for each subscribed service.
    lists: Vec<(usize, Option<Arc<List>>)>,
}

#[derive(Debug)]
pub(super) struct Ledger {
    layout: Layout,
    subscribers: BTreeMap<Replica, Subscriber>,
    dark_zone: Option<u8>,
    /// The sorted addresses of each application's processes that run and can be reached.
    working: Vec<Vec<Ipv4Addr>>,
    pub(super) counts: Counts,
    pub(super) journal: Journal,
}

impl Ledger {
    pub(super) fn new(layout: Layout, journal: Journal) -> Self {
        let working = vec![Vec::new(); layout.applications.into()];
        Self {
            layout,
            subscribers: BTreeMap::new(),
            dark_zone: None,
            working,
            counts: Counts::default(),
            journal,
        }
    }

    pub(super) fn add(&mut self, replica: Replica) {
        let lists = self.layout.subscriptions(replica).map(|service| (service, None)).collect();
        self.subscribers.insert(replica, Subscriber { member: None, is_bystander: false, lists });
        self.update_working(replica.application);
    }

    pub(super) fn remove(&mut self, replica: Replica) {
        self.subscribers.remove(&replica);
        self.update_working(replica.application);
    }

    pub(super) fn set_dark_zone(&mut self, zone: Option<u8>) {
        self.dark_zone = zone;
        (0..self.layout.applications).for_each(|application| self.update_working(application));
    }

    fn update_working(&mut self, application: u8) {
        let all = self
            .subscribers
            .range(Replica { application, number: 0 }..=Replica { application, number: u8::MAX });
        let reachable =
            all.map(|(replica, _)| replica).filter(|replica| Some(replica.zone()) != self.dark_zone);
        let working = &mut self.working[usize::from(application)];
        *working = reachable.map(|replica| replica.address()).collect();
        working.sort_unstable();
    }

    /// Starts the counts for a restart of `member`.
    pub(super) fn expect_restart(&mut self, member: usize) {
        for subscriber in self.subscribers.values_mut() {
            subscriber.is_bystander = subscriber.member != Some(member);
        }
        let fewest_working = self.layout.replicas.into();
        self.counts.restart =
            Some(RestartCounts { bystander_pushes: 0, fewest_working, lost: HashSet::new() });
    }

    /// Records that `replica` has registered and subscribed at `member`.
    pub(super) fn connected(&mut self, replica: Replica, member: usize) {
        self.counts.last_subscription = Some(Instant::now());
        self.subscribers.entry(replica).and_modify(|subscriber| subscriber.member = Some(member));
    }

    pub(super) fn disconnected(&mut self, replica: Replica, member: usize, reason: &anyhow::Error) {
        self.counts.reconnects += 1;
        self.subscribers.entry(replica).and_modify(|subscriber| subscriber.member = None);
        self.journal.write(format_args!("{} leaves member {member}: {reason:#}", replica.address()));
    }

    /// Records a list that `member` sent to `replica`, in a push or in a response.
    pub(super) fn receive(&mut self, replica: Replica, member: usize, list: Arc<List>, is_push: bool) {
        self.record_losses(member, &list);
        let Some(subscriber) = self.subscribers.get_mut(&replica) else { return };
        let held = subscriber.lists.iter_mut().find(|(service, _)| *service == list.service);
        let previous = held.and_then(|(_, held)| held.replace(list.clone()));
        if is_push {
            self.counts.pushes += 1;
            self.counts.repeats += usize::from(previous == Some(list));
            self.counts.last_push = Some(Instant::now());
            if let Some(restart) = &mut self.counts.restart {
                restart.bystander_pushes += usize::from(subscriber.is_bystander);
            }
        }
    }

    fn record_losses(&mut self, member: usize, list: &List) {
        let working = &self.working[self.layout.provider(list.service)];
        let Some(restart) = self.counts.restart.as_mut().filter(|_| list.healthy != *working) else { return };
        let lost = || working.iter().filter(|address| list.healthy.binary_search(address).is_err());
        restart.fewest_working = restart.fewest_working.min(working.len() - lost().count());
        for address in lost().filter(|&&address| restart.lost.insert((list.service, address))) {
            let state = if list.unhealthy.contains(address) { "unhealthy" } else { "missing" };
            let service = self.layout.name(list.service);
            self.journal.write(format_args!("{address} is {state} in {service} at member {member}"));
        }
    }

    /// Returns, for each reachable process, whether it is connected and its lists show exactly the working
    /// instances as healthy.
    pub(super) fn verdicts(&self) -> impl Iterator<Item = bool> {
        let is_right = |list: &Arc<List>| list.healthy == self.working[self.layout.provider(list.service)];
        let reachable = self.subscribers.iter().filter(|(replica, _)| Some(replica.zone()) != self.dark_zone);
        reachable.map(move |(_, subscriber)| {
            subscriber.member.is_some()
                && subscriber.lists.iter().all(|(_, list)| list.as_ref().is_some_and(is_right))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_counts_repeats_bystanders_and_lost_instances() {
        let mut ledger = Ledger::new(Layout::QUICK, Journal(None));
        let replicas = [0, 1, 2, 3].map(|number| Replica { application: 0, number });
        for (member, &replica) in replicas.iter().enumerate() {
            ledger.add(replica);
            ledger.connected(replica, member);
        }
        ledger.expect_restart(0);
        let list = |count| {
            let healthy = replicas.iter().take(count).map(|replica| replica.address()).collect();
            Arc::new(List { service: 0, healthy, unhealthy: Vec::new() })
        };
        ledger.receive(replicas[0], 1, list(4), false);
        ledger.receive(replicas[0], 1, list(4), true);
        ledger.receive(replicas[1], 1, list(3), true);
        let Counts { pushes, repeats, restart, .. } = ledger.counts;
        let restart = restart.unwrap();
        assert_eq!([pushes, repeats, restart.bystander_pushes, restart.fewest_working], [2, 1, 1, 3]);
    }
}
