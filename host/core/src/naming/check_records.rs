//! Gives instances their [`CheckRecord`], and keeps it in step with checks, findings and connections.

use super::Naming;
use super::checks::Subject;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::cluster::PublicationKey;
use crate::model::instance::Instance;
use crate::model::listed::{Health, Listed};
use crate::verdicts::check_state::{CheckDetails, CheckRecord, CheckUpdate, Finding, Newcomer, Presence};
use std::sync::Arc;

impl Naming {
    /// Returns the record of an instance that a client is about to register.
    ///
    /// One that replaces a listed instance inherits its passes, so that a client which reconnects changes no
    /// list. It may be another process, so it is pending until it has passed itself.
    pub(super) fn first_record(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        instance: &Instance,
        is_batch: bool,
    ) -> CheckRecord {
        let subject = Subject { service: self.registry.view(service), instance };
        let Some(coverage) = self.checks.coverage(subject, is_batch) else { return CheckRecord::default() };
        let is_reported_down = |listed: &Listed| listed.ephemeral && listed.health() == Health::ReportedDown;
        let listed = self.registry.find_listed(service, instance).filter(|one| !is_reported_down(one));
        let mut details = CheckDetails::default();
        if let Some(listed) = listed {
            details = CheckDetails::clone(&listed.check.stored());
            details.registration = Some(details.registration.map_or(now.0, |last| last.wrapping_add(1)));
        } else if instance.ephemeral || coverage.holds_back() {
            let revision = coverage.revision.clone();
            details.newcomer = Some(Newcomer {
                revision,
                readiness: coverage.holds_back(),
                has_failed: false,
                reason: None,
            });
            details.registration = Some(now.0);
        }
        // The failure of an ephemeral instance is in its overlay.
        if instance.ephemeral || instance.healthy {
            details.failed = Default::default();
        }
        details.local.coverage = Some(coverage);
        details.into()
    }

    /// Returns the record of `instance` with the details that this member derives.
    pub(super) fn local_record(
        &mut self,
        now: Millis,
        (client, service): (&ClientId, &ServiceKey),
        instance: &Instance,
        is_batch: bool,
    ) -> CheckRecord {
        let subject = Subject { service: self.registry.view(service), instance };
        let Some(coverage) = self.checks.coverage(subject, is_batch) else { return instance.check.stored() };
        let is_retained = self.retained_until(now, &PublicationKey::new(client, service)).is_some();
        let record = instance.check.with(|details| {
            details.local.coverage = Some(coverage);
            details.local.presence = if is_retained { Presence::Retained } else { Presence::Live };
        });
        self.registry.share_record(record)
    }

    /// Returns an instance of a saved list with the details that this member derives.
    pub(super) fn as_saved(&mut self, service: &ServiceKey, mut instance: Instance) -> Arc<Instance> {
        instance.ephemeral = true;
        // The list was saved with the effect of drains and overrides, which must be able to end.
        let overlay = self.registry.overlays.get(service).and_then(|all| all.get(&instance.metadata_id()));
        instance.enabled |= overlay.is_some_and(|overlay| overlay.effective_enabled() == Some(false))
            || self.registry.host_drains.covering(service.namespace(), &instance.ip).is_some();
        if !instance.check.is_empty() || !instance.healthy {
            let subject = Subject { service: self.registry.view(service), instance: &instance };
            let coverage = self.checks.coverage(subject, false);
            let record = instance.check.stored().with(|details| {
                details.local.coverage = coverage;
                details.local.presence = Presence::Saved;
            });
            instance.check = self.registry.share_record(record);
        }
        Arc::new(instance)
    }

    /// Derives the local details of a publication again, after its check or its connection has changed.
    pub(super) fn review_records(&mut self, now: Millis, client: &ClientId, service: &ServiceKey) {
        let Some(publication) = self.registry.find(client, service) else { return };
        let is_batch = publication.is_batch();
        for (position, instance) in publication.instances.clone().iter().enumerate() {
            let record = self.local_record(now, (client, service), instance, is_batch);
            self.registry.set_record(client, service, position, record);
        }
    }

    /// Applies a finding about a publication that this node holds.
    pub(super) fn apply_update(&mut self, now: Millis, update: &CheckUpdate) {
        let CheckUpdate { client, service, position, .. } = update;
        let key = PublicationKey::new(client, service);
        // Another process may answer at the address of a retained instance.
        if matches!(client, ClientId::Connection(_)) && !self.is_alive_locally(now, &key) {
            return;
        }
        let instance = self.registry.find(client, service).and_then(|one| one.instances.get(*position));
        let Some(instance) = instance.filter(|one| one.metadata_id() == update.metadata_id) else { return };
        if update.finding == Finding::Recovered {
            let subject = Subject { service: self.registry.view(service), instance };
            return self.checks.confirm_recovery(subject, update.reason.as_deref().unwrap_or_default());
        }
        // A member that lags may probe with a replaced check. The newcomer would then count as one that
        // arrived under that check, and get calls.
        if let Finding::NotReady { revision } = &update.finding
            && instance.check.revision() != Some(revision)
        {
            return;
        }
        let record = instance.check.updated(update);
        let record = self.registry.share_record(record);
        if self.registry.set_record(client, service, *position, record)
            && let Some(distro) = &mut self.distro
        {
            distro.amend(now, &key, None);
        }
    }

    /// Applies what the checks have found or changed since the last call, and marks the affected services.
    pub(super) fn follow_checks(&mut self, now: Millis) {
        for (client, service) in self.checks.take_reselected() {
            self.review_records(now, &client, &service);
        }
        self.review_last_known(now);
        let updates = self.checks.take_updates();
        self.deliver_updates(now, updates, true);
        self.dirty.extend(std::mem::take(&mut self.registry.changed_records));
        self.dirty.extend(self.checks.take_changed_lists());
    }
}
