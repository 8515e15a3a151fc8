//! Decides which subscribers get a push.
//!
//! A subscriber is left out only if its list was the same in every snapshot since its last push, because it
//! may have queried any of them.

use crate::base::ids::{ClientId, ServiceKey};
use crate::base::scope::Scope;
use crate::base::time::Millis;
use crate::naming::lists::change::SnapshotPair;
use crate::naming::lists::push::PendingPush;
use crate::naming::{
    Effect, InstanceQuery, MAX_STEP_ITEMS, Naming, PUSH_RETRY_DELAY, ServiceSnapshot, Subscription,
};
use std::collections::VecDeque;
use std::sync::{Arc, Weak};

/// The time by which the clock of a client's previous member may be ahead of this node's.
///
/// The Go SDK drops lists until their time has passed that of its own. So a list that changed within this
/// time after a subscription is pushed again when this time ends. In a cluster, so is one that changed within
/// this time before it, while the client was moving.
pub const CLOCK_TOLERANCE: Millis = Millis::from_secs(10);

/// The subscriptions that are younger than [`CLOCK_TOLERANCE`].
#[derive(Debug, Default)]
pub(in crate::naming) struct RecentSubscriptions {
    /// With the times at which they reach that age, in order.
    expiries: VecDeque<(Millis, Weak<Subscription>)>,
    /// The latest change that no service's entry records. It counts for all services.
    other_change_at: Option<Millis>,
}

impl RecentSubscriptions {
    pub(in crate::naming) fn next_deadline(&self) -> Option<Millis> {
        self.expiries.front().map(|(at, _)| *at)
    }
}

impl Naming {
    /// Schedules a retry of a failed push, if the client is still subscribed.
    pub fn push_failed(&mut self, now: Millis, client: &ClientId, service: &ServiceKey) {
        if self.registry.subscribers.get(service).is_some_and(|all| all.by_client().contains_key(client)) {
            self.pushes.schedule_one(now, PUSH_RETRY_DELAY, service, client);
        }
    }

    /// Pushes the matching services again, for when their lists are presented differently although no
    /// instance changed.
    pub fn repush(&mut self, now: Millis, matches: impl Fn(&ServiceKey) -> bool) {
        self.recent_subscriptions.other_change_at = Some(now);
        for service in self.registry.subscribers.keys().filter(|service| matches(service)) {
            self.pushes.schedule_all(now, service);
        }
    }

    /// Sets the services that have a push filter. Their lists also depend on the instances that only the
    /// filter sees.
    pub fn set_filtered_services(&mut self, scopes: Vec<Scope>) {
        self.filtered_services = scopes;
    }

    /// Returns since when a push to this subscriber has been scheduled or withheld, if one is.
    pub fn push_pending_since(&self, subscription: &Subscription) -> Option<Millis> {
        let Subscription { client, service, clusters, .. } = subscription;
        let scheduled = self.pushes.pending_of(service).filter(|push| push.to.contains(client, clusters));
        let withheld = self.registry.subscribers.get(service).and_then(|all| all.withheld_since);
        scheduled.map(|push| push.since).chain(withheld).min()
    }

    pub(super) fn schedule_first_push(&mut self, now: Millis, subscription: &Arc<Subscription>) {
        let Subscription { client, service, .. } = &**subscription;
        self.pushes.schedule_one(now, self.options.push_delay, service, client);
        // UDP subscribers poll.
        if matches!(client, ClientId::Connection(_)) {
            self.recent_subscriptions
                .expiries
                .push_back((now + CLOCK_TOLERANCE, Arc::downgrade(subscription)));
        }
    }

    /// Schedules the pushes that [`CLOCK_TOLERANCE`] describes.
    pub(in crate::naming) fn repeat_for_recent_subscriptions(&mut self, now: Millis) {
        let window = if self.distro.is_some() { CLOCK_TOLERANCE + CLOCK_TOLERANCE } else { CLOCK_TOLERANCE };
        let RecentSubscriptions { expiries, other_change_at } = &mut self.recent_subscriptions;
        let due = std::iter::from_fn(|| expiries.pop_front_if(|(at, _)| *at <= now));
        for (expiry, subscription) in due.take(MAX_STEP_ITEMS) {
            let Some(subscription) = subscription.upgrade() else { continue };
            let Subscription { client, service, .. } = &*subscription;
            let changed_at = self.registry.services.get(service).map(|entry| entry.unchanged_since(now));
            if changed_at.max(*other_change_at).is_some_and(|at| at + window > expiry) {
                self.pushes.schedule_one(now, self.options.push_delay, service, client);
            }
        }
        expiries.shrink_to(4 * expiries.len());
    }

    /// Schedules a push to the subscribers whose list differs between two consecutive snapshots. `None`
    /// stands for a list that is not known.
    pub(in crate::naming) fn schedule_pushes(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        snapshots: [Option<&ServiceSnapshot>; 2],
    ) {
        if !self.schedule_changed_lists(now, service, snapshots) {
            return;
        }
        match self.registry.services.get_mut(service) {
            Some(entry) => entry.record_list_change(now),
            None => self.recent_subscriptions.other_change_at = Some(now),
        }
    }

    /// Returns `false` if it is certain that no subscriber's list has changed.
    fn schedule_changed_lists(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        snapshots: [Option<&ServiceSnapshot>; 2],
    ) -> bool {
        let Some(subscribers) = self.registry.subscribers.get(service) else { return true };
        let is_empty = snapshots.map(|snapshot| snapshot.map(|snapshot| snapshot.instances.is_empty()));
        let snapshots = match (snapshots, is_empty) {
            ([Some(old), Some(new)], [Some(true), Some(true)]) => {
                if !old.has_site_instances() && !new.has_site_instances() {
                    return false;
                }
                [old, new]
            }
            ([Some(old), Some(new)], [Some(false), Some(false)]) => [old, new],
            // Whatever their clusters: the restart hold or unfitness may have withheld the empty list.
            (_, [_, Some(false)]) => {
                self.pushes.schedule_all(now, service);
                return true;
            }
            // A client that re-registers first deregisters. Delay the empty list so that subscribers never
            // see that gap.
            _ => {
                self.pushes.schedule_all_delayed(now, service);
                return true;
            }
        };
        let mut pair = None;
        let mut has_changed = false;
        for clusters in subscribers.clusters() {
            if self.pushes.is_scheduled(now, service, clusters) {
                has_changed = true;
                continue;
            }
            let pair = pair.get_or_insert_with(|| {
                let has_dependents = self.checks.roles().masks(service).is_some()
                    || self
                        .checks
                        .evaluator()
                        .own_verdicts(service)
                        .is_some_and(|own| !own.differing.is_empty())
                    || self.checks.roles().primary_record(service).is_some()
                    || self.registry.services.get(service).is_none_or(|entry| entry.may_have_dependents());
                let is_filtered = self.filtered_services.iter().any(|scope| scope.covers_service(service));
                SnapshotPair::new(snapshots, has_dependents, is_filtered)
            });
            let protection = self.options.protection;
            let query = InstanceQuery { clusters, healthy_only: false, enabled_only: true, protection };
            if let Some(change) = pair.compare(&query) {
                self.pushes.schedule_change(now, service, clusters, change);
                has_changed = true;
            }
        }
        has_changed
    }

    pub(in crate::naming) fn push_due(&mut self, now: Millis) {
        for (service, push) in self.pushes.take_due(now) {
            let is_sent = self.switches.push_enabled && self.push(now, &service, &push);
            if let Some(all) = self.registry.subscribers.get_mut(&service) {
                all.withheld_since = (!is_sent).then(|| all.withheld_since.unwrap_or(push.since));
            }
        }
    }

    /// Returns `false` if the list is withheld.
    fn push(&mut self, now: Millis, service: &ServiceKey, push: &PendingPush) -> bool {
        let Some(subscribers) = self.registry.subscribers.get(service).map(|all| all.by_client()) else {
            return true;
        };
        let mut to: Vec<_> = if push.to.is_for_change() {
            subscribers.values().filter(|one| push.to.contains(&one.client, &one.clusters)).cloned().collect()
        } else {
            push.to.clients.iter().filter_map(|id| subscribers.get(id)).cloned().collect()
        };
        let was_published = self.registry.services.get(service).is_some_and(|entry| entry.ever_published);
        let snapshot = self.registry.latest_snapshot(service).or_else(|| self.publish_snapshot(now, service));
        let snapshot = snapshot.unwrap_or_else(|| self.empty_snapshot(service));
        let query = |clusters| InstanceQuery { clusters, enabled_only: true, ..InstanceQuery::default() };
        if push.to.is_for_change() {
            let instances = snapshot.list_for(&query("")).instances.len();
            self.pushes.throttle(now, service, to.len().saturating_mul(instances));
        }
        if !self.fitness.serves_list(snapshot.needs_no_durable_data()) || snapshot.is_withheld() {
            return false; // All lists are pushed again when that changes.
        }
        let mut is_sent = true;
        if snapshot.instances.is_empty() && !was_published && self.is_in_restart_hold(now) {
            let gets_nothing = |one: &mut Arc<Subscription>| {
                let query = InstanceQuery { clusters: &one.clusters, ..query("") };
                !snapshot.falls_back(&query)
            };
            let held: Vec<_> = to.extract_if(.., gets_nothing).collect();
            is_sent = held.is_empty() && snapshot.has_site_instances();
            if !is_sent {
                self.hold(service, &held);
            }
        } else {
            self.held.remove(service);
        }
        if !to.is_empty() {
            self.effects.push(Effect::Push { since: push.since, snapshot, to });
        }
        is_sent
    }

    /// Returns the snapshot pushed for an unknown service.
    fn empty_snapshot(&mut self, service: &ServiceKey) -> Arc<ServiceSnapshot> {
        self.revision += 1;
        Arc::new(ServiceSnapshot::empty(service.clone(), self.revision))
    }
}
