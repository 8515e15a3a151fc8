//! Keeps the targets in step with the publications, the metadata of their services and the rules.

use super::{HealthChecks, Subject, Timer};
use crate::check_timing;
use crate::health::CheckRules;
use crate::ids::{ClientId, ServiceKey};
use crate::naming::registry::{Publication, Registry, ServiceView};
use crate::naming::{MAX_STEP_ITEMS, TargetId};
use crate::service::ServiceMetadata;
use crate::time::Millis;
use arcstr::ArcStr;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Returns the clients of a service by the service cluster of their first instance.
fn clients_by_cluster(service: ServiceView<'_>) -> BTreeMap<ArcStr, Vec<ClientId>> {
    let mut clusters = BTreeMap::<_, Vec<_>>::new();
    for (client, publication) in service.entry.into_iter().flat_map(|entry| entry.sorted()) {
        if let Some(instance) = publication.instances.first() {
            clusters.entry(instance.cluster.clone()).or_default().push(client.clone());
        }
    }
    clusters
}

fn set_target(registry: &mut Registry, client: &ClientId, service: &ServiceKey, target: Option<TargetId>) {
    if let Some(publication) = registry.publication(client, service) {
        publication.target = target;
    }
}

impl HealthChecks {
    /// Adds a target. Its first probe is after 2 to 7 s, biased to the low end (N287). Where clients
    /// expect one primary it is immediate, because a new replica may have been registered as healthy.
    fn add_target(&mut self, now: Millis, client: &ClientId, subject: Subject<'_>) -> TargetId {
        let profile = self.resolve(subject).profile;
        let spread = self.random_up_to(profile.first_spread.0);
        let delay = profile.first_delay + Millis(self.random_up_to(spread));
        let due = if subject.expects_single_primary() { now } else { now + delay };
        let is_batch =
            Subject::published_by(client, subject.service).is_some_and(|(_, found)| found.is_batch());
        let id = self.probes.add(
            client,
            subject.service.key,
            &subject.instance.ip,
            due,
            profile.min_interval,
            is_batch,
        );
        self.timers.insert(due, Timer::Probe(id));
        id
    }

    fn drop_target(&mut self, id: TargetId) {
        self.unpark(id);
        self.close_gap(id);
        self.probes.remove(id);
    }

    /// Returns the target of a persistent instance that was stored: the `known` one, or else a new one.
    pub(in crate::naming) fn ensure_target(
        &mut self,
        now: Millis,
        client: &ClientId,
        subject: Subject<'_>,
        known: Option<TargetId>,
    ) -> TargetId {
        let id = known.unwrap_or_else(|| self.add_target(now, client, subject));
        self.wake(now, id); // Its service cluster may have changed.
        id
    }

    /// Adds or removes the target of an ephemeral publication, depending on whether its service cluster has a checker.
    pub(in crate::naming) fn sync_target(
        &mut self,
        now: Millis,
        registry: &mut Registry,
        client: &ClientId,
        key: &ServiceKey,
    ) {
        let service = registry.view(key);
        let may_have_check = service.metadata.is_some() || !self.rules.checks().is_empty();
        if !may_have_check && self.probes.len() == 0 {
            return;
        }
        let Some(publication) = registry.find(client, key) else { return };
        let subjects = publication.instances.iter().map(|instance| Subject { service, instance });
        let first = subjects.clone().next();
        let covered = first.filter(|first| {
            may_have_check && self.select(service, &first.instance.cluster).covers_ephemeral()
        });
        if publication.is_batch() {
            subjects.for_each(|subject| self.leftovers.follow_overlay(key, subject.overlay()));
        }
        if let Some(id) = publication.target {
            if covered.is_some() && self.is_batch(id) == publication.is_batch() {
                return;
            }
            if let Some(subject) = first {
                self.update_mask(subject, None);
            }
            self.drop_target(id);
        }
        let target = covered.map(|subject| self.add_target(now, client, subject));
        set_target(registry, client, key, target);
    }

    /// Removes the target of a publication that has ended, and its facts.
    pub(in crate::naming) fn remove_target(&mut self, service: ServiceView<'_>, previous: &Publication) {
        let Some(id) = previous.target else { return };
        self.drop_target(id);
        if let Some(instance) = previous.instances.first() {
            let subject = Subject { service, instance };
            self.end_facts_of(subject);
            self.leftovers.follow_removal(subject);
        }
    }

    /// Follows a change of a service's stored metadata.
    pub(in crate::naming) fn follow_metadata(
        &mut self,
        now: Millis,
        registry: &mut Registry,
        key: &ServiceKey,
        previous: Option<&ServiceMetadata>,
    ) {
        self.forget_service(key);
        self.wake_all(now, Some(key));
        self.restart_unchecked(now, registry, key);
        let service = registry.view(key);
        self.leftovers.follow_checks(service);
        let is_ephemeral = service.entry.is_some_and(|entry| entry.ephemeral);
        let mut clusters =
            previous.into_iter().chain(service.metadata).flat_map(|stored| stored.clusters.values());
        let has_interval = clusters.any(|settings| check_timing::interval(&settings.metadata).is_some());
        if !is_ephemeral && !has_interval {
            return;
        }
        for client in clients_by_cluster(service).values().flatten() {
            if is_ephemeral {
                self.sync_target(now, registry, client, key);
            }
            if has_interval {
                self.restart_if_outdated(now, registry, client, key, false);
            }
        }
    }

    /// Restarts the reported targets whose check has changed, since the cause in the report belongs to the old one.
    fn restart_unchecked(&mut self, now: Millis, registry: &mut Registry, key: &ServiceKey) {
        for id in self.unchecked.get(key).cloned().unwrap_or_default() {
            let Some(subject) = self.subject(registry, id).filter(|_| !self.is_batch(id)) else { continue };
            let check = self.resolve(subject);
            if let Some(probe) = self.probes.get(id).filter(|_| self.has_changed(id, subject, &check)) {
                let client = probe.client.clone();
                self.restart_if_outdated(now, registry, &client, key, true);
            }
        }
    }

    /// Replaces the rules. The targets follow them in this step and, in a large registry, the next ones.
    pub(in crate::naming) fn replace_rules(
        &mut self,
        now: Millis,
        registry: &mut Registry,
        rules: CheckRules,
    ) {
        if rules == *self.rules {
            return;
        }
        let previous = std::mem::replace(&mut self.rules, Arc::new(rules));
        self.resolved.clear();
        self.outdated.extend(registry.services.keys().map(|service| (service.clone(), previous.clone())));
        self.follow_rules(now, registry);
    }

    /// Makes as many targets follow the current rules as one step handles.
    pub(super) fn follow_rules(&mut self, now: Millis, registry: &mut Registry) {
        let mut handled = 0;
        while handled < MAX_STEP_ITEMS {
            let Some((key, previous)) = self.outdated.pop() else { return self.outdated.shrink_to_fit() };
            handled += 1;
            self.leftovers.follow_checks(registry.view(&key));
            for (cluster, clients) in clients_by_cluster(registry.view(&key)) {
                let service = registry.view(&key);
                let is_ephemeral = service.entry.is_some_and(|entry| entry.ephemeral);
                let (before, after) =
                    (previous.select(&key, &cluster, service.metadata), self.select(service, &cluster));
                for client in &clients {
                    if is_ephemeral && before.covers_ephemeral() != after.covers_ephemeral() {
                        self.sync_target(now, registry, client, &key);
                    } else {
                        self.restart_if_outdated(
                            now,
                            registry,
                            client,
                            &key,
                            before.settings != after.settings,
                        );
                    }
                }
                handled += clients.len();
            }
        }
    }

    /// Starts checking an instance anew if it `has_new_check`, or waits for longer than its check allows. The earlier
    /// verdicts no longer count, nor does that of a running probe.
    fn restart_if_outdated(
        &mut self,
        now: Millis,
        registry: &mut Registry,
        client: &ClientId,
        key: &ServiceKey,
        has_new_check: bool,
    ) {
        let Some((subject, &Publication { target: Some(id), .. })) =
            Subject::published_by(client, registry.view(key))
        else {
            return;
        };
        let max_interval = self.resolve(subject).profile.max_interval;
        if has_new_check || self.state(id).is_some_and(|state| state.interval > max_interval) {
            self.drop_target(id);
            let id = self.add_target(now, client, subject);
            set_target(registry, client, key, Some(id));
        }
    }
}
