//! Keeps the targets in step with the publications, the metadata of their services and the rules.

use super::batches::BatchTargets;
use super::{HealthChecks, Subject, Timer};
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::scope::Scope;
use crate::base::time::Millis;
use crate::checks::check_binding::StoredBinding;
use crate::checks::check_timing;
use crate::checks::health::CheckRules;
use crate::model::instance::Instance;
use crate::model::service::ServiceMetadata;
use crate::naming::registry::{Publication, Registry, ServiceView};
use crate::naming::{Effect, MAX_STEP_ITEMS, TargetId};
use crate::verdicts::check_state::STARTUP_INTERVAL;
use std::collections::BTreeMap;
use std::sync::Arc;

fn clients(service: ServiceView<'_>) -> Vec<ClientId> {
    service.entry.into_iter().flat_map(|entry| entry.sorted()).map(|(client, _)| client.clone()).collect()
}

fn set_target(registry: &mut Registry, client: &ClientId, service: &ServiceKey, target: Option<TargetId>) {
    if let Some(publication) = registry.publication(client, service) {
        publication.target = target;
    }
}

impl HealthChecks {
    /// Returns the instances of a publication, each with its target if it has one.
    pub(in crate::naming) fn targets_of<'a, 'p>(
        &'a self,
        service: &ServiceKey,
        client: &ClientId,
        publication: &'p Publication,
    ) -> impl Iterator<Item = (&'p Arc<Instance>, Option<TargetId>)> + use<'a, 'p> {
        let batch = if publication.is_batch() { self.batches.get(service, client) } else { None };
        let target = move |position: usize| publication.target.or_else(|| batch?.get(position)?.1);
        publication.instances.iter().enumerate().map(move |(position, instance)| (instance, target(position)))
    }

    fn target_ids(&self, registry: &Registry, client: &ClientId, key: &ServiceKey) -> Vec<TargetId> {
        let targets =
            registry.find(client, key).into_iter().flat_map(|one| self.targets_of(key, client, one));
        targets.filter_map(|(_, target)| target).collect()
    }

    /// Adds a target. Its first probe is after 2 to 7 s, biased to the low end (N287). Where clients
    /// expect one primary it is immediate, because a new replica may have been registered as healthy.
    /// So it is for a registration under a check that holds back newcomers.
    pub(super) fn add_target(
        &mut self,
        now: Millis,
        client: &ClientId,
        subject: Subject<'_>,
        position: usize,
    ) -> TargetId {
        let check = self.resolve(subject);
        let profile = check.profile;
        let is_awaited = check.coverage.holds_back() && subject.instance.check.registration.is_some();
        let spread = self.random_up_to(profile.first_spread.0);
        let delay = profile.first_delay + Millis(self.random_up_to(spread));
        let group = check.group_key(client, subject.instance);
        let due = if subject.service.metadata.is_some_and(|stored| stored.records_primary()) {
            now
        } else if is_awaited {
            self.earliest_start(now, group)
        } else {
            // With a delay for each member, every group would be due at the low end.
            let earliest = now + profile.first_delay;
            let allowed = earliest..=earliest + profile.first_spread;
            self.group_due(group).filter(|due| allowed.contains(due)).unwrap_or(now + delay)
        };
        let place = (subject.service.key, &subject.instance.ip);
        let id = self.probes.add(client, place, group, due, profile.min_interval, position);
        self.timers.insert(due, Timer::Probe(id));
        id
    }

    /// Advances the next probe of an instance that has registered again, and so needs a fresh pass.
    pub(in crate::naming) fn follow_registration(&mut self, now: Millis, id: TargetId, instance: &Instance) {
        let registration = instance.check.registration;
        if registration.is_some() && self.probes.get(id).is_some_and(|one| one.registration != registration) {
            self.advance_probe(now, id);
        }
    }

    /// Advances the next probe of a target whose last verdict is too old for a caller.
    pub(in crate::naming) fn refresh(&mut self, now: Millis, id: TargetId) {
        if self.checks_here(id) && self.probes.get(id).is_some_and(|probe| !probe.is_running()) {
            self.advance_probe(now, id);
        }
    }

    /// Makes a target due a second after its last verdict, so that no client has it probed without pause.
    pub(super) fn advance_probe(&mut self, now: Millis, id: TargetId) {
        let Some(earliest) = self.probes.get(id).map(|probe| self.earliest_start(now, probe.group)) else {
            return;
        };
        let Some(probe) = self.probes.get_mut(id) else { return };
        let due = probe.state.last.as_ref().map(|(at, _)| earliest.max(*at + STARTUP_INTERVAL));
        if let Some(due) = due.filter(|due| *due < probe.due) {
            probe.due = due;
            self.timers.insert(due, Timer::Probe(id));
        }
    }

    /// Makes a target due at once, if this member probes it and no probe of it is running or queued.
    pub(super) fn probe_now(&mut self, now: Millis, id: TargetId) {
        let is_probed_here = self.checks_here(id);
        if let Some(probe) =
            self.probes.get_mut(id).filter(|one| is_probed_here && !one.is_running() && one.due > now)
        {
            probe.due = now;
            self.timers.insert(now, Timer::Probe(id));
        }
    }

    pub(super) fn drop_target(&mut self, id: TargetId) {
        self.mark_surveyed(id);
        self.deferred.remove(id);
        self.sole_judge.targets.remove(&id);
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
        let id = known.unwrap_or_else(|| self.add_target(now, client, subject, 0));
        self.wake(now, id); // Its service cluster may have changed.
        self.follow_registration(now, id, subject.instance);
        id
    }

    /// Adds or removes the targets of an ephemeral publication, depending on which of its instances
    /// have a check.
    pub(in crate::naming) fn sync_target(
        &mut self,
        now: Millis,
        registry: &mut Registry,
        client: &ClientId,
        key: &ServiceKey,
    ) {
        let service = registry.view(key);
        let may_have_check = service.metadata.is_some() || self.rules.may_cover(key);
        if !may_have_check && self.probes.len() == 0 && !self.batches.has_skipped(key) {
            return;
        }
        let Some(publication) = registry.find(client, key) else { return };
        let mut single = publication.target;
        let mut batch = self.batches.take(key, client);
        let positions: BTreeMap<_, _> =
            batch.iter().enumerate().map(|(at, (one, _))| (one.metadata_id(), at)).collect();
        let mut targets = BatchTargets::new();
        let mut is_skipped = false;
        for (position, instance) in publication.instances.iter().enumerate() {
            let subject = Subject { service, instance };
            let check = may_have_check
                .then(|| self.select(service, instance))
                .filter(|check| check.covers_ephemeral());
            if !check.as_ref().is_some_and(|check| check.probes_batches || !publication.is_batch()) {
                is_skipped |= check.is_some_and(|check| check.settings.batches().is_none());
                self.update_mask(subject, None);
                self.leftovers.follow_overlay(key, subject.overlay());
                targets.push((instance.clone(), None));
                continue;
            }
            // An instance keeps its verdicts when others join or leave its batch.
            let known = single.take_if(|_| !publication.is_batch());
            let known = known.or_else(|| batch.get_mut(*positions.get(&instance.metadata_id())?)?.1.take());
            if let Some(probe) = known.and_then(|id| self.probes.get_mut(id)) {
                probe.position = position;
            }
            let id = known.unwrap_or_else(|| self.add_target(now, client, subject, position));
            self.follow_registration(now, id, instance);
            targets.push((instance.clone(), Some(id)));
        }
        if let Some(id) = single {
            self.drop_target(id);
        }
        self.end_targets(service, batch);
        if self.batches.set_skipped(key, client, is_skipped) {
            self.remasked.push(key.clone());
        }
        let single = targets.pop_if(|_| !publication.is_batch()).and_then(|(_, target)| target);
        self.batches.insert(key, client, targets);
        set_target(registry, client, key, single);
    }

    /// Removes the targets of a publication that has ended, and their facts.
    pub(in crate::naming) fn remove_target(
        &mut self,
        service: ServiceView<'_>,
        client: &ClientId,
        previous: &Publication,
    ) {
        if previous.is_batch() {
            self.batches.set_skipped(service.key, client, false);
            let targets = self.batches.take(service.key, client);
            self.end_targets(service, targets);
        } else {
            self.end_targets(service, previous.instances.first().map(|one| (one.clone(), previous.target)));
        }
    }

    fn end_targets(
        &mut self,
        service: ServiceView<'_>,
        targets: impl IntoIterator<Item = (Arc<Instance>, Option<TargetId>)>,
    ) {
        for (instance, target) in targets {
            let Some(id) = target else { continue };
            let subject = Subject { service, instance: &instance };
            self.drop_target(id);
            self.end_facts_of(subject);
            self.leftovers.follow_removal(subject);
            self.sole_judge.follow_removal(subject);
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
        registry.last_known.note_new_check(key);
        self.wake_all(now, Some(key));
        self.restart_unchecked(now, registry, key);
        let service = registry.view(key);
        self.leftovers.follow_checks(service);
        let is_ephemeral = service.entry.is_some_and(|entry| entry.ephemeral);
        let mut clusters =
            previous.into_iter().chain(service.metadata).flat_map(|stored| stored.clusters.values());
        let has_interval = clusters.any(|settings| check_timing::interval(&settings.metadata).is_some());
        for client in &clients(service) {
            self.reselected.push((client.clone(), key.clone()));
            if is_ephemeral {
                self.sync_target(now, registry, client, key);
            }
            if has_interval {
                for id in self.target_ids(registry, client, key) {
                    self.restart_if_outdated(now, registry, id, false);
                }
            }
        }
    }

    /// Restarts the reported targets whose check has changed, since the cause in the report belongs to
    /// the old one.
    fn restart_unchecked(&mut self, now: Millis, registry: &mut Registry, key: &ServiceKey) {
        for id in self.unchecked.get(key).cloned().unwrap_or_default() {
            let Some(subject) = self.subject(registry, id) else { continue };
            let check = self.resolve(subject);
            if self.has_changed(id, subject, &check) {
                self.restart_if_outdated(now, registry, id, true);
            }
        }
    }

    /// Replaces the rules of the settings.
    pub(in crate::naming) fn replace_rules(
        &mut self,
        now: Millis,
        registry: &mut Registry,
        rules: CheckRules,
    ) {
        self.set_rules(now, registry, rules.with_bindings_of(&self.rules), &Scope::default());
    }

    /// Follows a change of the row of a binding.
    pub(in crate::naming) fn replace_binding(
        &mut self,
        now: Millis,
        registry: &mut Registry,
        id: &str,
        row: Option<StoredBinding>,
    ) {
        let affected = row.as_ref().map(|row| row.scope.clusters()).unwrap_or_default();
        self.set_rules(now, registry, CheckRules::clone(&self.rules).with_binding(id, row), &affected);
    }

    /// The targets of the `affected` services follow the rules in this step and, in a large registry,
    /// the next ones.
    fn set_rules(&mut self, now: Millis, registry: &mut Registry, rules: CheckRules, affected: &Scope) {
        if rules == *self.rules {
            return;
        }
        let previous = std::mem::replace(&mut self.rules, Arc::new(rules));
        self.effects.push(Effect::CheckRules(self.rules.clone()));
        self.resolved.retain(|service, _| !affected.covers_service(service));
        registry.last_known.note_new_checks(|service| affected.covers_service(service));
        let services = registry.services.keys().filter(|service| affected.covers_service(service));
        self.outdated.extend(services.map(|service| (service.clone(), previous.clone())));
        self.follow_rules(now, registry);
    }

    /// Selects the checks of all instances again, in this step and the next ones.
    pub(super) fn reselect_all(&mut self, now: Millis, registry: &mut Registry) {
        registry.last_known.note_new_checks(|_| true);
        self.outdated.extend(registry.services.keys().map(|service| (service.clone(), self.rules.clone())));
        self.follow_rules(now, registry);
    }

    /// Makes as many targets follow the current rules as one step handles.
    pub(super) fn follow_rules(&mut self, now: Millis, registry: &mut Registry) {
        let mut handled = 0;
        while handled < MAX_STEP_ITEMS {
            let Some((key, previous)) = self.outdated.pop() else { return self.outdated.shrink_to_fit() };
            handled += 1;
            self.leftovers.follow_checks(registry.view(&key));
            for client in &clients(registry.view(&key)) {
                let known = self.target_ids(registry, client, &key);
                handled += known.len().max(1);
                self.reselected.push((client.clone(), key.clone()));
                if Arc::ptr_eq(&previous, &self.rules) {
                    continue;
                }
                if client.is_ephemeral() {
                    self.sync_target(now, registry, client, &key);
                }
                for id in known {
                    let Some(Subject { service, instance }) = self.subject(registry, id) else { continue };
                    let [before, after] = [&previous, &self.rules].map(|rules| {
                        let check = rules.select(&key, instance, service.metadata);
                        (check.port_of(instance), check.settings.checker)
                    });
                    self.restart_if_outdated(now, registry, id, before != after);
                }
            }
        }
    }

    /// Starts checking an instance anew if it `has_new_check`, or waits for longer than its check allows.
    /// The earlier verdicts no longer count, nor does that of a running probe.
    fn restart_if_outdated(
        &mut self,
        now: Millis,
        registry: &mut Registry,
        id: TargetId,
        has_new_check: bool,
    ) {
        let Some(subject) = self.subject(registry, id).filter(|_| !self.saved.contains(id)) else { return };
        let max_interval = self.resolve(subject).profile.max_interval;
        let outdated =
            self.probes.get(id).filter(|probe| has_new_check || probe.state.interval > max_interval);
        let Some((client, position)) = outdated.map(|probe| (probe.client.clone(), probe.position)) else {
            return;
        };
        let key = subject.service.key.clone();
        self.drop_target(id);
        let new = Some(self.add_target(now, &client, subject, position));
        match self.batches.get_mut(&key, &client).and_then(|batch| batch.get_mut(position)) {
            Some((_, target)) => *target = new,
            None => set_target(registry, &client, &key, new),
        }
    }
}
