//! Scheduling of health checks and handling of their results.
//!
//! Persistent instances are checked unless their service cluster disables it. Ephemeral instances are checked
//! if their service cluster has a stored or named check; the result is an overlay on what the client registered.

use super::effect::ProbedTargets;
use super::probe::{DueAction, ProbeReport};
use super::registry::Publication;
use super::{Effect, Naming, ProbeJob, ResolvedCheck, TargetId, Timer};
use crate::audit;
use crate::health::{CheckProfile, ParamOrigin};
use crate::ids::{ClientId, ServiceKey};
use crate::instance::{CHECK_FAILED, Instance, KEY_CHECKED, Metadata, Overlay};
use crate::named_check::SelectedCheck;
use crate::persist::{HealthTransition, MetadataEdit};
use crate::plugin::{Outcome, Target};
use crate::service::{CheckerSettings, ClusterSettings, NO_CHECKER};
use crate::targets::TargetDenied;
use crate::time::Millis;
use std::sync::Arc;

impl Naming {
    /// Adds a check target. Its first probe is after 2 to 7 s, biased to the low end (N287). Where clients
    /// expect one primary it is immediate, because a new replica may have been registered as healthy.
    pub(super) fn add_target(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
        instance: &Instance,
    ) -> TargetId {
        let check = self.resolve_check(service, &instance.cluster);
        let profile = check.profile;
        let spread = self.random_up_to(profile.first_spread.0);
        let delay = profile.first_delay + Millis(self.random_up_to(spread));
        let delay = if self.declares_single_primary(service) { Millis(0) } else { delay };
        let id = self.probes.add(client, service, &instance.ip, now + delay, profile.min_interval);
        self.wheel.insert(now + delay, Timer::Probe(id));
        id
    }

    /// Adds or removes the target of a publication, depending on whether its service cluster has a checker.
    /// Batch registrations are not checked.
    pub(super) fn sync_target(&mut self, now: Millis, client: &ClientId, service: &ServiceKey) {
        let Some(publication) = self.registry.publication(client, service) else { return };
        let (target, count) = (publication.target, publication.instances.len());
        let Some(instance) = publication.instances.first().cloned() else { return };
        let needs_target = count == 1
            && self.may_have_check(service)
            && self.select_check(service, &instance.cluster).covers_ephemeral();
        match target {
            None if needs_target => {
                let id = self.add_target(now, client, service, &instance);
                if let Some(publication) = self.registry.publication(client, service) {
                    publication.target = Some(id);
                }
            }
            Some(id) if !needs_target => {
                let is_checked_here = self.checks_here(id);
                self.unpark(id);
                self.probes.remove(id);
                if let Some(publication) = self.registry.publication(client, service) {
                    publication.target = None;
                }
                self.update_mask(now, service, &instance, None);
                if is_checked_here {
                    self.show_warning(service, &instance, None);
                    self.withdraw_facts(service, &instance);
                    if !self.is_healthy(service, &instance) {
                        self.record_transition(service.clone(), &instance, true, "health check was disabled");
                    }
                }
            }
            _ => {}
        }
    }

    /// Updates the targets of all ephemeral instances of a service after its settings changed.
    pub(super) fn sync_targets(&mut self, now: Millis, service: &ServiceKey) {
        let Some(entry) = self.registry.services.get(service).filter(|entry| entry.ephemeral) else { return };
        let clients: Vec<ClientId> = entry.sorted().map(|(client, _)| client.clone()).collect();
        clients.iter().for_each(|client| self.sync_target(now, client, service));
    }

    /// Returns the instance's health according to checks.
    pub(super) fn is_healthy(&self, service: &ServiceKey, instance: &Instance) -> bool {
        if !instance.ephemeral {
            return instance.healthy;
        }
        let overlays = self.registry.overlays.get(service);
        !overlays.and_then(|all| all.get(&instance.metadata_id())).is_some_and(Overlay::is_failed)
    }

    /// Queues a health transition for replication.
    pub(super) fn record_transition(
        &mut self,
        service: ServiceKey,
        instance: &Instance,
        healthy: bool,
        reason: &str,
    ) {
        let transition = audit::health_transition(&service, &instance.address(), healthy, reason);
        if instance.ephemeral {
            let edit = if healthy {
                MetadataEdit::Remove(vec![KEY_CHECKED.into()])
            } else {
                MetadataEdit::Put(Metadata::from([(KEY_CHECKED.into(), CHECK_FAILED.into())]))
            };
            self.findings
                .entry((service, edit))
                .or_default()
                .push((instance.metadata_id(), Some(transition)));
        } else {
            self.pending_transitions
                .push((HealthTransition { service, address: instance.address(), healthy }, transition));
        }
    }

    /// Removes the target of a publication that has ended, and its facts.
    pub(super) fn remove_target(&mut self, now: Millis, previous: &Publication) {
        let Some(id) = previous.target else { return };
        let service = self.probes.get(id).map(|probe| probe.service.clone());
        self.unpark(id);
        self.probes.remove(id);
        if let Some((service, instance)) = service.zip(previous.instances.first()) {
            self.end_facts_of(now, &service, instance);
        }
    }

    /// Handles a target's timer. The next probe is scheduled from the start of this one.
    pub(super) fn probe_due(&mut self, now: Millis, id: TargetId) {
        let Some((instance, service)) = self.instance_of(id) else { return };
        let check = self.resolve_check(&service, &instance.cluster);
        let is_disabled = !self.checks_enabled(&service) || check.checker.is_none();
        let is_probed_here = !is_disabled && self.checks_here(id);
        self.review_mask(now, (&service, &instance), is_probed_here);
        if !is_probed_here {
            self.probes.clear_warning(id);
            self.forget_facts(id);
            if check.checker.is_none() && self.checks_here(id) {
                self.show_warning(&service, &instance, None);
                self.withdraw_facts(&service, &instance);
            }
            // A warning that is shown, or that a running probe may return, still has to be cleared.
            let is_running = self.probes.get(id).is_some_and(|probe| probe.running);
            let has_facts = check.checker.is_none() && !self.published_facts(&service, &instance).is_empty();
            if is_disabled && !is_running && !has_facts && !self.shows_warning(&service, &instance) {
                return self.park(id, service);
            }
            return self.schedule_next_probe(now, id, &check.profile);
        }
        match self.probes.on_due(id, &check.profile) {
            DueAction::Start => self.start_probe(now, id, &instance, &service, &check),
            DueAction::Skip => self.schedule_next_probe(now, id, &check.profile),
            DueAction::Wait => {}
        }
    }

    /// Returns the targets that this node probes with `plugin`.
    pub fn probed_targets(&mut self, plugin: &str) -> ProbedTargets {
        let mut targets = ProbedTargets::default();
        for id in self.probes.ids() {
            let Some((instance, service)) = self.instance_of(id) else { continue };
            let check = self.resolve_check(&service, &instance.cluster);
            if check.checker.kind == plugin && self.checks_enabled(&service) && self.checks_here(id) {
                targets.ids.push(id);
                targets.max_interval = targets.max_interval.max(check.profile.max_interval);
            }
        }
        targets
    }

    /// Starts probes that were queued behind a concurrency limit.
    pub(super) fn start_queued(&mut self, now: Millis) {
        while let Some(id) = self.probes.next_waiting() {
            let Some((instance, service)) = self.instance_of(id) else { continue };
            let check = self.resolve_check(&service, &instance.cluster);
            self.start_probe(now, id, &instance, &service, &check);
        }
    }

    fn start_probe(
        &mut self,
        now: Millis,
        id: TargetId,
        instance: &Instance,
        service: &ServiceKey,
        check: &ResolvedCheck,
    ) {
        self.probes.start(now, id);
        self.schedule_next_probe(now, id, &check.profile);
        let mut job = probe_job(id, instance, service, check);
        job.lateness = self.probes.get(id).map_or(Millis(0), |probe| probe.state.lateness);
        self.effects.push(Effect::Probe(job));
    }
    fn schedule_next_probe(&mut self, now: Millis, id: TargetId, profile: &CheckProfile) {
        let Some(interval) = self.probes.get(id).map(|probe| probe.state.interval) else { return };
        let jitter = Millis(self.random_up_to(fraction_of(interval, profile.jitter)));
        if let Some(due) = self.probes.reschedule(now, id, jitter) {
            self.wheel.insert(due, Timer::Probe(id));
        }
    }

    /// Handles the result of a probe. A health transition is proposed, and takes effect once committed.
    pub fn complete_probe(&mut self, now: Millis, id: TargetId, mut report: ProbeReport) {
        let Some((instance, service)) = self.instance_of(id) else { return };
        let check = self.resolve_check(&service, &instance.cluster);
        self.hold_returning_primary(&service, &instance, &mut report.verdict);
        let verdict = report.verdict.clone();
        let mut has_new_role = false;
        if self.checks_here(id) {
            self.track_warning(id, &instance, &service, &verdict, &check);
            has_new_role = self.track_role(id, (&service, &instance), &verdict);
        }
        let mut is_healthy = self.is_healthy(&service, &instance);
        let transition = self.probes.finish(now, id, report, is_healthy, has_new_role, &check.profile);
        if self.checks_here(id) && self.checks_enabled(&service) {
            let target = (&service, &*instance);
            match transition {
                // Nothing is proposed, but the facts that readers see here are masked accordingly.
                _ if self.cut_off_since.is_some() => is_healthy = transition.unwrap_or(is_healthy),
                Some(false) if !has_new_role && self.request_opinions(now, id, target, &check) => {}
                Some(healthy) => {
                    let address = instance.address();
                    tracing::info!(%service, address, healthy, code = verdict.code, reason = verdict.message, "instance health changed");
                    is_healthy = healthy;
                    let reason = format!("{} {}", verdict.code, verdict.message);
                    self.record_transition(service.clone(), &instance, healthy, reason.trim());
                }
                None if !is_healthy && matches!(verdict.outcome, Outcome::Failed | Outcome::FailedNow) => {
                    self.review_failure(now, id, target, &check);
                }
                None => {}
            }
            if !check.checker.is_none() {
                self.update_facts(id, target, &check, is_healthy);
            }
        }
        self.start_queued(now);
    }

    /// Returns the check parameters and the origin of each.
    pub fn explain_profile(&self, service: &ServiceKey, cluster: &str) -> (CheckProfile, Vec<ParamOrigin>) {
        self.profile_of(service, cluster, &self.select_check(service, cluster).settings)
    }

    fn profile_of(
        &self,
        service: &ServiceKey,
        cluster: &str,
        settings: &ClusterSettings,
    ) -> (CheckProfile, Vec<ParamOrigin>) {
        let (mut profile, mut origins) =
            self.options.rules.explain(&self.switches, service, cluster, &settings.checker.kind);
        crate::check_timing::apply(&settings.metadata, &mut profile, &mut origins);
        (profile, origins)
    }

    /// Returns whether health may be set manually, which requires the checker `NONE`.
    pub fn health_is_manual(&self, service: &ServiceKey, cluster: &str) -> bool {
        self.select_check(service, cluster).settings.checker.kind == NO_CHECKER
    }

    /// Checks that a persistent instance at `host` is either not probed or an allowed target. Host names are
    /// resolved and checked at each probe.
    ///
    /// # Errors
    /// Returns [`TargetDenied`] if the target is denied.
    pub fn admit_target(&self, service: &ServiceKey, cluster: &str, host: &str) -> Result<(), TargetDenied> {
        if self.health_is_manual(service, cluster) {
            return Ok(());
        }
        self.options.targets.check_host(host)
    }

    /// Checks that new settings do not start probing a denied target. A denied instance that already had a
    /// checker is never probed, and does not block the change.
    ///
    /// # Errors
    /// Returns [`TargetDenied`] if a target is denied.
    pub fn admit_checker(
        &self,
        service: &ServiceKey,
        cluster: &str,
        settings: &ClusterSettings,
    ) -> Result<(), TargetDenied> {
        if settings.checker.is_none() || !self.health_is_manual(service, cluster) {
            return Ok(());
        }
        let publishers = self.publishers(service);
        let mut instances = publishers.iter().map(|publisher| &publisher.instance);
        instances.try_for_each(|instance| {
            let is_checked = !instance.ephemeral && &*instance.cluster == cluster;
            if is_checked { self.options.targets.check_host(&instance.ip) } else { Ok(()) }
        })
    }

    pub(super) fn checks_enabled(&self, service: &ServiceKey) -> bool {
        self.switches.health_check_enabled
            || self.switches.health_check_white_list.contains(&service.grouped())
    }

    /// Returns whether this node probes the target. Every node runs the timers, so that probes stay spread
    /// over the interval after a takeover.
    pub(super) fn checks_here(&self, id: TargetId) -> bool {
        self.probes.get(id).is_some_and(|probe| self.is_checking_member(&probe.client))
    }

    fn first_instance(&mut self, client: &ClientId, service: &ServiceKey) -> Option<Arc<Instance>> {
        self.registry.publication(client, service)?.instances.first().cloned()
    }

    pub(super) fn instance_of(&mut self, id: TargetId) -> Option<(Arc<Instance>, ServiceKey)> {
        let probe = self.probes.get(id)?;
        let (client, service) = (probe.client.clone(), probe.service.clone());
        let instance = self.first_instance(&client, &service)?;
        Some((instance, service))
    }

    /// Returns `false` if it is certain that every cluster of the service has the default check.
    pub(super) fn may_have_check(&self, service: &ServiceKey) -> bool {
        !self.options.rules.checks().is_empty() || self.registry.metadata.contains_key(service)
    }

    pub(super) fn select_check(&self, service: &ServiceKey, cluster: &str) -> SelectedCheck {
        self.options.rules.select(service, cluster, self.registry.metadata.get(service).map(Arc::as_ref))
    }

    /// Returns the target, checker and timeout of the probe that `instance` would get if `settings` were saved.
    pub fn unsaved_probe(
        &self,
        service: &ServiceKey,
        instance: &Instance,
        settings: ClusterSettings,
    ) -> (Target, Arc<CheckerSettings>, Millis) {
        let (profile, _) = self.profile_of(service, &instance.cluster, &settings);
        (probe_target(instance, service, &settings), Arc::new(settings.checker), profile.timeout)
    }

    /// Returns the check of a service cluster, cached until its settings or the switches change.
    pub(super) fn resolve_check(&mut self, service: &ServiceKey, cluster: &str) -> Arc<ResolvedCheck> {
        if let Some(check) = self.checks.get(service).and_then(|all| all.get(cluster)) {
            return check.clone();
        }
        let SelectedCheck { settings, facts, .. } = self.select_check(service, cluster);
        let (profile, _) = self.profile_of(service, cluster, &settings);
        let (checker, fact_names) =
            (Arc::new(settings.checker.clone()), facts.metadata.union(&facts.metrics).cloned().collect());
        let check = Arc::new(ResolvedCheck { checker, settings, profile, facts, fact_names });
        self.checks.entry(service.clone()).or_default().insert(cluster.to_owned(), check.clone());
        check
    }
}

fn probe_target(instance: &Instance, service: &ServiceKey, settings: &ClusterSettings) -> Target {
    let uses_instance_port = settings.use_instance_port || settings.checker.kind == "MYSQL"; // N297
    Target {
        address: instance.ip.to_string(),
        port: if uses_instance_port { instance.port } else { settings.check_port },
        namespace: service.namespace().to_owned(),
        group: service.group().to_owned(),
        service: service.name().to_owned(),
        cluster: instance.cluster.to_string(),
        metadata: instance.metadata.to_vec(),
    }
}

pub(super) fn probe_job(
    id: TargetId,
    instance: &Instance,
    service: &ServiceKey,
    check: &ResolvedCheck,
) -> Box<ProbeJob> {
    Box::new(ProbeJob {
        id,
        target: Arc::new(probe_target(instance, service, &check.settings)),
        checker: check.checker.clone(),
        lateness: Millis(0),
        timeout: check.profile.timeout,
        facts: check.fact_names.clone(),
    })
}

/// Returns `fraction` (0 to 1) of an interval, in milliseconds.
fn fraction_of(interval: Millis, fraction: f64) -> u64 {
    #[allow(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "an interval is far below 2^52 ms and never negative"
    )]
    let millis = (fraction.clamp(0.0, 1.0) * interval.0 as f64) as u64;
    millis
}
