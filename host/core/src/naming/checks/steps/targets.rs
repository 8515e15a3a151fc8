//! Adds, restarts and removes targets when a publication, the metadata of its service or the rules change.
//!
//! A persistent instance always has a target, which is parked while its check is off. An ephemeral instance
//! has a target only while a check covers it.

use super::HealthChecks;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::checks::check_binding::StoredBinding;
use crate::checks::check_timing;
use crate::checks::health::CheckRules;
use crate::model::instance::Instance;
use crate::model::service::ServiceMetadata;
use crate::model::switches::Switches;
use crate::naming::checks::scheduling::BatchTargets;
use crate::naming::checks::selection::Probing;
use crate::naming::checks::subject::Subject;
use crate::naming::registry::{Publication, Registry, ServiceView};
use crate::naming::{Effect, MAX_STEP_ITEMS, TargetId};
use std::sync::Arc;

/// Returns the clients that publish in a service, in the same order on every member.
fn clients(service: ServiceView<'_>) -> Vec<ClientId> {
    service.entry.into_iter().flat_map(|entry| entry.sorted()).map(|(client, _)| client.clone()).collect()
}

impl HealthChecks {
    fn target_ids(&self, registry: &Registry, client: &ClientId, key: &ServiceKey) -> Vec<TargetId> {
        let publication = registry.find(client, key).into_iter();
        publication
            .flat_map(|one| self.scheduler.targets_of(key, client, one))
            .filter_map(|(_, id)| id)
            .collect()
    }

    fn add_target(
        &mut self,
        now: Millis,
        client: &ClientId,
        position: usize,
        subject: Subject<'_>,
    ) -> TargetId {
        let check = self.selector.resolve(subject);
        self.scheduler.add(now, client, position, subject, &check, &mut self.output.timers)
    }

    fn drop_target(&mut self, id: TargetId) {
        if let Some(target) = self.scheduler.get(id) {
            self.roles.mark_surveyed(target.service(), id, &mut self.output);
        }
        self.roles.forget_facts(id);
        self.evaluator.remove(id);
        self.scheduler.remove(id);
    }

    /// Advances the next probe of an instance that has registered again, and so needs a new pass.
    pub(crate) fn follow_registration(&mut self, now: Millis, id: TargetId, instance: &Instance) {
        self.scheduler.follow_registration(now, id, instance, &mut self.output.timers);
    }

    /// Returns the target of a persistent instance that was stored: the `known` target, or else a new one.
    pub(crate) fn ensure_target(
        &mut self,
        now: Millis,
        client: &ClientId,
        subject: Subject<'_>,
        known: Option<TargetId>,
    ) -> TargetId {
        let id = known.unwrap_or_else(|| self.add_target(now, client, 0, subject));
        // The instance may have moved to a service cluster with a check.
        self.scheduler.wake(now, id, &mut self.output.timers);
        self.follow_registration(now, id, subject.instance);
        id
    }

    /// Adds or removes the targets of an ephemeral publication, depending on which of its instances have a
    /// check.
    pub(crate) fn sync_target(
        &mut self,
        now: Millis,
        registry: &mut Registry,
        client: &ClientId,
        key: &ServiceKey,
    ) {
        let service = registry.view(key);
        let may_have_check = self.selector.may_check_ephemeral(service);
        if !may_have_check && !self.scheduler.has_targets() && !self.scheduler.has_skipped_batch(key) {
            return;
        }
        let Some(publication) = registry.find(client, key) else { return };
        let is_batch = publication.is_batch();
        let mut previous = self.scheduler.take_targets(key, client, publication);
        let mut targets = BatchTargets::new();
        let mut is_skipped = false;
        for (position, instance) in publication.instances.iter().enumerate() {
            let subject = Subject { service, instance };
            let probing =
                if may_have_check { self.selector.probing(subject, is_batch) } else { Probing::Unchecked };
            if probing != Probing::Probed {
                is_skipped |= probing == Probing::SkippedBatch;
                self.roles.update_mask(subject, None, &mut self.output);
                self.evaluator.review_overlay(key, subject.overlay());
                targets.push((instance.clone(), None));
                continue;
            }
            let known = previous.claim(instance, is_batch);
            let id = known.unwrap_or_else(|| self.add_target(now, client, position, subject));
            self.scheduler.set_position(id, position);
            self.follow_registration(now, id, instance);
            targets.push((instance.clone(), Some(id)));
        }
        if let Some(id) = previous.single {
            self.drop_target(id);
        }
        self.end_targets(service, previous.batch);
        if self.scheduler.set_skipped(key, client, is_skipped) {
            self.output.changed_lists.push(key.clone());
        }
        self.scheduler.store_targets(registry, key, client, targets);
    }

    /// Removes the targets of a publication that has ended, and their facts.
    pub(crate) fn remove_target(
        &mut self,
        service: ServiceView<'_>,
        client: &ClientId,
        previous: &Publication,
    ) {
        if previous.is_batch() {
            self.scheduler.set_skipped(service.key, client, false);
            let targets = self.scheduler.take_batch(service.key, client);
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
            self.evaluator.review_after_removal(subject);
            self.evaluator.forget_own_verdicts(subject);
        }
    }

    /// Adds a target for each saved instance of a service that has a check and no target.
    pub(crate) fn follow_saved(&mut self, now: Millis, registry: &Registry, service: &ServiceKey) {
        for instance in registry.last_known.saved_instances(service) {
            if self.scheduler.lacks_saved_target(service, instance) {
                let subject = Subject { service: registry.view(service), instance };
                let check = self.selector.resolve(subject);
                self.scheduler.add_saved(now, subject, &check, &mut self.output.timers);
            }
        }
    }

    /// Removes a target that has no instance or no check, if it was the target of a saved instance.
    pub(super) fn end_saved_target(&mut self, registry: &Registry, id: TargetId) {
        let Some((service, instance)) = self.scheduler.saved_address(id) else { return };
        self.drop_target(id);
        self.evaluator.forget_own_verdicts(Subject { service: registry.view(&service), instance: &instance });
        // A service that is only saved is never removed from the registry, which would clear its cached
        // checks.
        if !self.scheduler.has_saved_targets(&service) && !registry.services.contains_key(&service) {
            self.forget_service(&service);
        }
    }

    /// Drops the cached checks of a service that was removed.
    pub(crate) fn forget_service(&mut self, service: &ServiceKey) {
        self.selector.forget_service(service);
    }

    /// Follows a change of a service's stored metadata, which holds the service's own checks.
    pub(crate) fn follow_metadata(
        &mut self,
        now: Millis,
        registry: &mut Registry,
        key: &ServiceKey,
        previous: Option<&ServiceMetadata>,
    ) {
        self.forget_service(key);
        registry.last_known.note_new_check(key);
        self.scheduler.wake_all(now, Some(key), &mut self.output.timers);
        self.restart_unchecked(now, registry, key);
        let service = registry.view(key);
        self.evaluator.review_after_new_checks(service);
        let is_ephemeral = service.entry.is_some_and(|entry| entry.ephemeral);
        let mut clusters =
            previous.into_iter().chain(service.metadata).flat_map(|stored| stored.clusters.values());
        let has_interval = clusters.any(|settings| check_timing::interval(&settings.metadata).is_some());
        for client in &clients(service) {
            self.output.reselected.push((client.clone(), key.clone()));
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

    /// Restarts the targets without verdicts whose check has changed. The cause in their report belongs to
    /// the old check, and the operator who has corrected the check expects the report to end.
    fn restart_unchecked(&mut self, now: Millis, registry: &mut Registry, key: &ServiceKey) {
        for id in self.evaluator.unchecked_targets(key) {
            let Some((subject, check)) = self.look_up(registry, id) else { continue };
            if self.scheduler.get(id).is_some_and(|target| target.has_new_check(subject, &check)) {
                self.restart_if_outdated(now, registry, id, true);
            }
        }
    }

    /// Replaces the rules of the settings.
    pub(crate) fn replace_rules(&mut self, now: Millis, registry: &mut Registry, rules: CheckRules) {
        if let Some(rules) = self.selector.replace_rules(registry, rules) {
            self.output.effects.push(Effect::CheckRules(rules));
            self.follow_rules(now, registry);
        }
    }

    /// Follows a change of the row of a binding.
    pub(crate) fn replace_binding(
        &mut self,
        now: Millis,
        registry: &mut Registry,
        id: &str,
        row: Option<StoredBinding>,
    ) {
        if let Some(rules) = self.selector.replace_binding(registry, id, row) {
            self.output.effects.push(Effect::CheckRules(rules));
            self.follow_rules(now, registry);
        }
    }

    /// Follows a change of the operator's switches.
    pub(crate) fn set_switches(&mut self, now: Millis, registry: &mut Registry, switches: Arc<Switches>) {
        self.scheduler.wake_all(now, None, &mut self.output.timers);
        if self.selector.set_switches(registry, switches) {
            self.follow_rules(now, registry);
        }
    }

    /// Applies changed rules to the targets of the queued services, as many as one step handles.
    pub(super) fn follow_rules(&mut self, now: Millis, registry: &mut Registry) {
        let mut handled = 0;
        while handled < MAX_STEP_ITEMS
            && let Some(change) = self.selector.next_rule_change()
        {
            let key = &change.service;
            handled += 1;
            self.evaluator.review_after_new_checks(registry.view(key));
            for client in &clients(registry.view(key)) {
                let known = self.target_ids(registry, client, key);
                handled += known.len().max(1);
                self.output.reselected.push((client.clone(), key.clone()));
                if !change.has_new_rules() {
                    continue;
                }
                if client.is_ephemeral() {
                    self.sync_target(now, registry, client, key);
                }
                for id in known {
                    let Some(subject) = self.scheduler.subject(registry, id) else { continue };
                    let has_new_check = change.changes_probe(subject);
                    self.restart_if_outdated(now, registry, id, has_new_check);
                }
            }
        }
    }

    /// Replaces a target by a new target if it `has_new_check`, or if its interval exceeds the check's
    /// maximum. For example, a target must not wait for 60 s after the operator has set the interval to 5 s.
    /// The earlier verdicts no longer count, nor does the verdict of a running probe.
    fn restart_if_outdated(
        &mut self,
        now: Millis,
        registry: &mut Registry,
        id: TargetId,
        has_new_check: bool,
    ) {
        let Some((subject, check)) = self.look_up(registry, id) else { return };
        let Some(target) = self.scheduler.get(id).filter(|target| !target.is_saved()) else { return };
        if has_new_check || target.interval() > check.profile.max_interval {
            let client = target.client().clone();
            let position = target.position();
            self.drop_target(id);
            let new = self.add_target(now, &client, position, subject);
            self.scheduler.store_replacement(registry, new);
        }
    }
}
