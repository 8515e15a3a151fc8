//! Holds this member's view of the [recorded primaries](crate::primary), and keeps the records up to date
//! where no probe does.
//!
//! A service is *reviewed* whenever its list or its record changes. The review proposes the record of a
//! service that declares a single primary. It also reports the servers that are absent or have no check. For
//! example, the ephemeral primary 10.0.0.1 disappears with its client. No probe can fail it, so the review
//! reports it as down, and a promoted replica can take over. `role_reports` has the reports that come from
//! probes.

use super::RoleTracker;
use crate::base::ids::{ClientId, ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::model::instance::Instance;
use crate::model::listed::{Listed, PrimaryRules};
use crate::naming::checks::inputs::Inputs;
use crate::naming::checks::output::Output;
use crate::naming::checks::scheduling::ProbeScheduler;
use crate::naming::checks::subject::Subject;
use crate::naming::registry::ServiceView;
use crate::naming::ring::Ring;
use crate::naming::{MAX_STEP_ITEMS, TargetId};
use crate::persist::StoredRecord;
use crate::primary::{ClaimWait, PrimaryRecord, RoleReport, ServerObservation, address_of};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Interval at which a review is repeated until it finds nothing to do.
const RETRY_INTERVAL: Millis = Millis::from_secs(1);
/// Time after which an absent ephemeral server counts as failing. Its first report may overtake its
/// registration.
const ABSENCE_GRACE: Millis = Millis::from_secs(1);

/// A record, and what this member adds to it.
#[derive(Debug)]
pub(super) struct LocalRecord {
    /// Whether the row still has the form of 0.9.0, and must be converted.
    is_legacy: bool,
    pub record: Arc<PrimaryRecord>,
    /// The running promotion window of each server, and when this member learnt of the window. After a
    /// restart, the windows begin again.
    waits: BTreeMap<String, (ClaimWait, Millis)>,
    /// Since when each ephemeral server of the record has been missing from the list.
    absent_since: BTreeMap<String, Millis>,
    /// The servers that the record allows to get writers, but that get none from this member, because it has
    /// seen a failure or a promotion that the record may lack. See `surveys`.
    pub doubts: BTreeSet<String>,
}

impl LocalRecord {
    pub(super) fn has_waited(&self, now: Millis, server: &str) -> bool {
        self.waits.get(server).is_some_and(|(wait, since)| now.since(*since) >= wait.duration)
    }
}

/// The records of all services.
#[derive(Debug, Default)]
pub(super) struct PrimaryRecords {
    pub by_service: ServiceMap<LocalRecord>,
    /// The services that are reviewed in the next step.
    pub due: BTreeSet<ServiceKey>,
    /// The services that are reviewed at `retry_at`.
    waiting: BTreeSet<ServiceKey>,
    retry_at: Option<Millis>,
}

impl PrimaryRecords {
    pub(super) const fn retry_at(&self) -> Option<Millis> {
        self.retry_at
    }

    pub(super) fn retry_if_due(&mut self, now: Millis) {
        if self.retry_at.take_if(|at| *at <= now).is_some() {
            self.due.append(&mut self.waiting);
        }
    }
}

/// How far this member can trust that an instance which is missing from its registry is really gone.
#[derive(Clone, Copy, Debug)]
pub(in crate::naming) struct RegistryKnowledge {
    /// Whether this member has the ephemeral instances of the other members.
    pub is_loaded: bool,
    /// The time after which an absent ephemeral server is forgotten; `None` while clients may still be
    /// returning.
    pub absence_expiry: Option<Millis>,
}

impl RoleTracker {
    pub(crate) fn primary_record(&self, service: &ServiceKey) -> Option<&Arc<PrimaryRecord>> {
        self.primaries.by_service.get(service).map(|local| &local.record)
    }

    /// Returns the rules for the list of a service that has a record.
    pub(crate) fn primary_rules(&self, service: &ServiceKey) -> Option<PrimaryRules<'_>> {
        let local = self.primaries.by_service.get(service).filter(|local| !local.record.is_dormant())?;
        Some(PrimaryRules::new(&local.record, &local.doubts))
    }

    /// Returns whether the service declares a single primary, or has a record that restricts its list.
    pub(super) fn has_single_primary(&self, subject: Subject<'_>) -> bool {
        subject.expects_single_primary()
            || self.primary_record(subject.service.key).is_some_and(|record| !record.is_dormant())
    }

    /// Follows a committed record. Returns the servers of which the record has concluded something new. They
    /// must be probed at once, so that their health and facts follow the record.
    pub(crate) fn follow_primary(
        &mut self,
        now: Millis,
        service: ServiceView<'_>,
        stored: Option<StoredRecord>,
        scheduler: &ProbeScheduler,
    ) -> Vec<TargetId> {
        let previous = self.primaries.by_service.remove(service.key);
        let is_legacy = matches!(stored, Some(StoredRecord::V1(_)));
        let record = stored.map(|stored| Arc::new(PrimaryRecord::from(stored)));
        // If the record is new or removed, all servers are probed. A new record lacks the servers whose first
        // verdict arrived while the record was being created.
        let pair = previous.as_ref().map(|local| &*local.record).zip(record.as_deref());
        let changed = scheduler.targets_in(service).filter(|(instance, _)| {
            pair.is_none_or(|(old, new)| needs_probe(old, new, &instance.metadata_id()))
        });
        let changed = changed.map(|(_, id)| id).collect();
        let Some(record) = record else { return changed };
        let former = previous.as_ref().and_then(|local| local.record.primary()).map(|one| &one.server);
        let primary = record.primary().map(|one| &one.server);
        if let Some(former) = former.filter(|former| Some(*former) != primary) {
            tracing::info!(service = %service.key, former, primary, "recorded primary changed");
        }
        let (waits, absent_since, mut doubts) =
            previous.map(|local| (local.waits, local.absent_since, local.doubts)).unwrap_or_default();
        let wait_since = |server: &String| {
            let wait = record.wait_of(server)?;
            let known = waits.get(server).filter(|(known, _)| *known == wait);
            Some((server.clone(), known.copied().unwrap_or((wait, now))))
        };
        let waits = record.servers().keys().filter_map(wait_since).collect();
        doubts.retain(|server| record.admits(server));
        let local = LocalRecord { is_legacy, record, waits, absent_since, doubts };
        self.primaries.by_service.insert(service.key.clone(), local);
        self.primaries.due.insert(service.key.clone());
        changed
    }

    /// Schedules the review of a service whose list has changed, if it has or needs a record.
    pub(crate) fn follow_list(&mut self, service: ServiceView<'_>) {
        if records_primary(service) || self.primary_record(service.key).is_some() {
            self.primaries.due.insert(service.key.clone());
        }
    }

    /// Returns the passing servers of a service, if its record has to be created, converted or removed.
    pub(crate) fn servers_to_reconcile(&self, service: ServiceView<'_>) -> Option<Vec<String>> {
        self.needs_reconciling(service).then(|| passing_with_role(service))
    }

    /// Returns whether the record of a service has to be created, converted or removed.
    fn needs_reconciling(&self, service: ServiceView<'_>) -> bool {
        match self.primaries.by_service.get(service.key) {
            Some(local) => local.is_legacy || !records_primary(service),
            None => records_primary(service),
        }
    }

    /// Reviews as many services as one step handles. Returns the targets whose survey begins.
    pub(crate) fn review_primaries(
        &mut self,
        now: Millis,
        inputs: Inputs<'_>,
        known: RegistryKnowledge,
        output: &mut Output,
    ) -> Vec<TargetId> {
        let mut surveyed = Vec::new();
        let mut handled = 0;
        while handled < MAX_STEP_ITEMS
            && let Some(key) = self.primaries.due.pop_first()
        {
            handled += 1 + self.primary_record(&key).map_or(0, |record| record.servers().len());
            let service = inputs.registry.view(&key);
            surveyed.extend(self.start_survey(service, inputs.scheduler, output));
            if self.review_primary(now, inputs, service, known, output) {
                self.primaries.waiting.insert(key);
                self.primaries.retry_at.get_or_insert(now + RETRY_INTERVAL);
            }
        }
        surveyed
    }

    /// Proposes what is up to this member, and returns whether the review must be repeated.
    fn review_primary(
        &mut self,
        now: Millis,
        inputs: Inputs<'_>,
        service: ServiceView<'_>,
        known: RegistryKnowledge,
        output: &mut Output,
    ) -> bool {
        let Inputs { selector, member, .. } = inputs;
        let may_propose = known.is_loaded && member.freshness.is_fresh();
        let mut is_pending = self.needs_reconciling(service);
        if is_pending && may_propose {
            output.pending.reconcile_primary(service.key);
        }
        let Some(local) = self.primaries.by_service.get_mut(service.key) else { return is_pending };
        let record = local.record.clone();
        let previously_absent = std::mem::take(&mut local.absent_since);
        if !may_propose {
            return true;
        }
        let snapshot = service.entry.and_then(|entry| entry.snapshot.as_deref());
        let is_persistent = snapshot.is_some_and(|snapshot| !snapshot.ephemeral);
        let mut absent_since = BTreeMap::new();
        // An empty record waits until all servers have been probed. Once none is missing, any report ends
        // that wait, so the stored observation of one server is reported again.
        let mut ends_wait = record.awaits_probes() && !lacks_servers(&record, service, "");
        for (server, stored) in record.servers() {
            let listed = snapshot.and_then(|snapshot| snapshot.instances.get_by_id(server));
            // The switch that turns checks off does not remove a server's check.
            let is_unchecked =
                listed.is_some_and(|one| one.check.revision().is_none() && selector.is_enabled(service.key));
            let is_repeated = listed.is_some() && !is_unchecked && std::mem::take(&mut ends_wait);
            if listed.map_or(stored.is_deregistered, |_| !is_unchecked && !is_repeated) {
                continue;
            }
            is_pending = true;
            let observation = match (listed, known.absence_expiry) {
                (Some(instance), _) if would_probe(&member.ring, service, instance) => {
                    is_repeated.then(|| stored.observation.clone())
                }
                (None, _) if is_persistent => None,
                (None, Some(expiry)) if member.ring.owns(&client_of(server)) => {
                    let since = previously_absent.get(server).copied().unwrap_or(now);
                    absent_since.insert(server.clone(), since);
                    match now.since(since) {
                        absence if absence >= expiry => None,
                        absence if absence < ABSENCE_GRACE || stored.observation.is_down() => continue,
                        _ => Some(ServerObservation::default()),
                    }
                }
                _ => continue,
            };
            let report = RoleReport {
                server: server.clone(),
                revision: record.revision_of(server),
                observation,
                is_unchecked,
                awaits_others: lacks_servers(&record, service, server),
                ..RoleReport::default()
            };
            output.pending.report_role(service.key, report);
        }
        if let Some(local) = self.primaries.by_service.get_mut(service.key) {
            local.absent_since = absent_since;
        }
        is_pending
    }
}

/// Returns whether this member would probe a listed instance. Only that member decides that the instance
/// has no check, so that the record is stable while the members' settings differ.
fn would_probe(ring: &Ring, service: ServiceView<'_>, instance: &Instance) -> bool {
    let mut publications = service.entry.into_iter().flat_map(|entry| entry.sorted());
    let is_it = |one: &Arc<Instance>| one.sort_key() == instance.sort_key();
    let publisher = publications.find(|(_, publication)| publication.instances.iter().any(is_it));
    publisher.is_some_and(|(client, _)| ring.owns(client))
}

fn records_primary(service: ServiceView<'_>) -> bool {
    service.metadata.is_some_and(|stored| stored.records_primary())
}

/// Returns whether the record has concluded something about a server that its last probe could not know.
fn needs_probe(old: &PrimaryRecord, new: &PrimaryRecord, server: &str) -> bool {
    let Some((before, after)) = old.servers().get(server).zip(new.servers().get(server)) else {
        return old.admits(server) != new.admits(server);
    };
    let is_revised = old.revision_of(server) != new.revision_of(server) || before.role() != after.role();
    before.is_admitted() != after.is_admitted() || (is_revised && before.observation == after.observation)
}

/// Returns whether the record is empty, and has no result of the present check for a server other than
/// `reporter`.
pub(super) fn lacks_servers(record: &PrimaryRecord, service: ServiceView<'_>, reporter: &str) -> bool {
    let is_missing = |instance: &Listed| {
        let server = instance.metadata_id();
        let known = record.servers().get(&server);
        server != reporter
            && known.is_none_or(|known| known.observation.lacks_role() && !instance.check.has_current_pass())
    };
    let snapshot = service.entry.and_then(|entry| entry.snapshot.as_ref());
    let mut listed = snapshot.into_iter().flat_map(|snapshot| &snapshot.instances);
    record.primary().is_none() && listed.any(|one| one.check.revision().is_some() && is_missing(one))
}

fn client_of(server: &str) -> ClientId {
    ClientId::Address { address: address_of(server).into(), ephemeral: false }
}

fn passing_with_role(service: ServiceView<'_>) -> Vec<String> {
    let listed =
        service.entry.and_then(|entry| entry.snapshot.as_ref()).into_iter().flat_map(|one| &one.instances);
    let passing = listed.filter(|one| one.healthy && one.check.has_role && one.check.revision().is_some());
    passing.map(|one| one.metadata_id()).collect()
}
