//! This member's copies of the [recorded primaries](crate::primary), and their upkeep: it creates the record
//! of a service, and reports the servers that no probe can report on, because they are absent or unchecked.

use super::{HealthChecks, Subject};
use crate::facts;
use crate::ids::{ClientId, ServiceKey, ServiceMap};
use crate::instance::Instance;
use crate::listed::PrimaryRules;
use crate::naming::MAX_STEP_ITEMS;
use crate::naming::registry::{Registry, ServiceView};
use crate::primary::{ClaimWait, PrimaryRecord, RoleReport, ServerObservation, address_of};
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Interval at which a review is repeated until it finds nothing to do.
const RETRY_INTERVAL: Millis = Millis::from_secs(1);
/// Time after which an absent ephemeral server counts as failing. Its first report may overtake its
/// registration.
const ABSENCE_GRACE: Millis = Millis::from_secs(1);

/// A record, and what this member adds to it.
#[derive(Debug, Default)]
pub(super) struct LocalRecord {
    pub record: Arc<PrimaryRecord>,
    /// When this member learnt of each wait. After a restart, they begin again.
    waits: BTreeMap<String, (ClaimWait, Millis)>,
    absent_since: BTreeMap<String, Millis>,
    /// The admitted servers that get no writers here, because this member could not report what it saw.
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
    due: BTreeSet<ServiceKey>,
    /// Those that are reviewed at `retry_at`.
    waiting: BTreeSet<ServiceKey>,
    retry_at: Option<Millis>,
    /// When the doubts end, once this member is fresh again.
    pub doubts_end: Option<Millis>,
}

impl PrimaryRecords {
    pub(super) fn is_due(&self) -> bool {
        !self.due.is_empty()
    }

    pub(super) fn next_deadline(&self) -> Option<Millis> {
        self.retry_at.into_iter().chain(self.doubts_end).min()
    }
}

/// This member's knowledge of the registered instances.
#[derive(Clone, Copy, Debug)]
pub(in crate::naming) struct RegistryKnowledge {
    /// Whether it has the ephemeral instances of the other members.
    pub is_loaded: bool,
    /// The time after which an absent ephemeral server is forgotten; `None` while clients may still be
    /// returning.
    pub absence_expiry: Option<Millis>,
}

impl HealthChecks {
    pub(in crate::naming) fn primary_record(&self, service: &ServiceKey) -> Option<&Arc<PrimaryRecord>> {
        self.primaries.by_service.get(service).map(|local| &local.record)
    }

    /// Returns the rules for the list of a service that has a record.
    pub(in crate::naming) fn primary_rules(&self, service: &ServiceKey) -> Option<PrimaryRules<'_>> {
        let local = self.primaries.by_service.get(service)?;
        Some(PrimaryRules::new(&local.record, &local.doubts))
    }

    /// Follows a committed record. The servers that it newly admits or rejects are probed at once, so that
    /// their health and facts follow it.
    pub(in crate::naming) fn follow_primary(
        &mut self,
        now: Millis,
        service: ServiceView<'_>,
        record: Option<PrimaryRecord>,
    ) {
        let previous = self.primaries.by_service.remove(service.key);
        // A new record lacks the servers whose first verdict has crossed its creation.
        let is_new = previous.is_none();
        let previous = previous.unwrap_or_default();
        let record = record.map(Arc::new);
        let admits = |server: &str| record.as_ref().is_some_and(|record| record.admits(server));
        let publications = service.entry.into_iter().flat_map(|entry| entry.sorted());
        let targets = publications.flat_map(|(client, one)| self.targets_of(service.key, client, one));
        let changed = targets.filter(|(instance, _)| {
            let server = instance.metadata_id();
            is_new || previous.record.admits(&server) != admits(&server)
        });
        for id in changed.filter_map(|(_, target)| target).collect::<Vec<_>>() {
            self.probe_now(now, id);
        }
        let Some(record) = record else { return };
        let [former, primary] = [&previous.record, &record].map(|one| one.primary().map(|one| &one.server));
        if let Some(former) = former.filter(|former| Some(*former) != primary) {
            tracing::info!(service = %service.key, former, primary, "recorded primary changed");
        }
        let wait_since = |server: &String| {
            let wait = record.wait_of(server)?;
            let known = previous.waits.get(server).filter(|(known, _)| *known == wait);
            Some((server.clone(), known.copied().unwrap_or((wait, now))))
        };
        let waits = record.servers().keys().filter_map(wait_since).collect();
        let mut local = LocalRecord { record, waits, ..previous };
        local.doubts.retain(|server| local.record.admits(server));
        self.primaries.by_service.insert(service.key.clone(), local);
        self.primaries.due.insert(service.key.clone());
    }

    /// Schedules the review of a service whose list has changed, if it declares a single primary.
    pub(in crate::naming) fn follow_list(&mut self, service: ServiceView<'_>) {
        if declares_single_primary(service) {
            self.primaries.due.insert(service.key.clone());
        }
    }

    pub(super) fn primaries_due(&mut self, now: Millis) {
        let primaries = &mut self.primaries;
        if primaries.retry_at.take_if(|at| *at <= now).is_some() {
            primaries.due.append(&mut primaries.waiting);
        }
        if primaries.doubts_end.take_if(|at| *at <= now).is_some() {
            for (service, local) in primaries.by_service.iter_mut().filter(|(_, one)| !one.doubts.is_empty())
            {
                local.doubts.clear();
                self.remasked.push(service.clone());
            }
        }
    }

    /// Reviews as many services as one step handles.
    pub(in crate::naming) fn review_primaries(
        &mut self,
        now: Millis,
        registry: &Registry,
        known: RegistryKnowledge,
    ) {
        let mut handled = 0;
        while handled < MAX_STEP_ITEMS {
            let Some(key) = self.primaries.due.pop_first() else { return };
            handled += 1 + self.primary_record(&key).map_or(0, |record| record.servers().len());
            if self.review_primary(now, registry.view(&key), known) {
                self.primaries.waiting.insert(key);
                self.primaries.retry_at.get_or_insert(now + RETRY_INTERVAL);
            }
        }
    }

    /// Proposes what is up to this member, and returns whether the review must be repeated.
    fn review_primary(&mut self, now: Millis, service: ServiceView<'_>, known: RegistryKnowledge) -> bool {
        let may_propose = known.is_loaded && self.cut_off_since.is_none();
        let Some(local) = self.primaries.by_service.get_mut(service.key) else {
            let needs_record = declares_single_primary(service);
            if needs_record && may_propose {
                self.pending.new_primaries.insert(service.key.clone());
            }
            return needs_record;
        };
        let record = local.record.clone();
        let previously_absent = std::mem::take(&mut local.absent_since);
        if !may_propose {
            return true;
        }
        let snapshot = service.entry.and_then(|entry| entry.snapshot.as_deref());
        let is_persistent = snapshot.is_some_and(|snapshot| !snapshot.ephemeral);
        let mut absent_since = BTreeMap::new();
        let mut is_pending = false;
        for (server, stored) in record.servers() {
            let listed = snapshot.and_then(|snapshot| snapshot.instances.get_by_id(server));
            // The switch that turns checks off removes none.
            let is_unchecked =
                listed.is_some_and(|one| one.check.revision().is_none() && self.is_enabled(service.key));
            // The record must not move to a disabled server before its next probe.
            let is_newly_disabled = stored.observation.is_enabled
                && listed.is_some_and(|instance| !Subject { service, instance }.is_enabled());
            if listed.is_some() && !is_unchecked && !is_newly_disabled {
                continue;
            }
            is_pending = true;
            let observation = match (listed, known.absence_expiry) {
                (Some(instance), _) if self.would_probe(Subject { service, instance }) => {
                    (!is_unchecked).then_some(ServerObservation { is_enabled: false, ..stored.observation })
                }
                (None, _) if is_persistent => None,
                (None, Some(expiry)) if self.ring.owns(&client_of(server)) => {
                    let since = previously_absent.get(server).copied().unwrap_or(now);
                    absent_since.insert(server.clone(), since);
                    match now.since(since) {
                        absence if absence >= expiry => None,
                        absence
                            if absence < ABSENCE_GRACE
                                || stored.observation == ServerObservation::FAILING =>
                        {
                            continue;
                        }
                        _ => Some(ServerObservation::FAILING),
                    }
                }
                _ => continue,
            };
            let revision = record.revision_of(server);
            let report =
                RoleReport { is_unchecked, ..RoleReport::new(server.clone(), revision, observation) };
            self.pending.report_role(service.key, report);
        }
        if let Some(local) = self.primaries.by_service.get_mut(service.key) {
            local.absent_since = absent_since;
        }
        is_pending
    }

    /// Returns whether this member would probe a listed instance. Only that member decides that the instance
    /// has no check, so that the record is stable while the members' settings differ.
    fn would_probe(&self, Subject { service, instance }: Subject<'_>) -> bool {
        let mut publications = service.entry.into_iter().flat_map(|entry| entry.sorted());
        let is_it = |one: &Arc<Instance>| one.sort_key() == instance.sort_key();
        let publisher = publications.find(|(_, publication)| publication.instances.iter().any(is_it));
        publisher.is_some_and(|(client, _)| self.ring.owns(client))
    }
}

fn declares_single_primary(service: ServiceView<'_>) -> bool {
    service.metadata.is_some_and(|stored| facts::declares_single_primary(&stored.metadata))
}

fn client_of(server: &str) -> ClientId {
    ClientId::Address { address: address_of(server).into(), ephemeral: false }
}

pub(super) fn passing_with_role(service: ServiceView<'_>) -> Vec<String> {
    let listed =
        service.entry.and_then(|entry| entry.snapshot.as_ref()).into_iter().flat_map(|one| &one.instances);
    let passing = listed.filter(|one| one.healthy && one.check.has_role && one.check.revision().is_some());
    passing.map(|one| one.metadata_id()).collect()
}
