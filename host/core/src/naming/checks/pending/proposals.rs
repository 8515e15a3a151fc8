//! Turns the oldest pending results into Raft commands, and puts those commands in order.
//!
//! Each result is compared with the committed state at that moment, so a result that has become obsolete
//! while it waited is not written. Lists can show the state between two commands of a batch, so
//! `Batch::into_writes` gives the reason for each place in the order.

use super::{PendingHealth, PendingRow, PendingVerdicts};
use crate::access::audit::{self, ResourceChange};
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::model::instance::{CHECK_FAILED, KEY_CHECKED, KEY_FAILED_BINDING, Metadata, Overlay};
use crate::naming::MAX_STEP_ITEMS;
use crate::naming::checks::subject::instance_with_id;
use crate::naming::registry::{Registry, ServiceView};
use crate::naming::writes::BackgroundWrite;
use crate::persist::{Command, HealthTransition, MetadataEdit};
use crate::primary::{PrimaryOp, PrimaryRecord, RoleReport, address_of};
use crate::verdicts::check_state::{CheckUpdate, Revisions};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of services in a batch. Each service takes a command, and clients' writes wait behind those
/// commands.
const MAX_BATCH_SERVICES: usize = 256;
/// Maximum number of transitions in one command, and so in its audit entry.
const MAX_COMMAND_TRANSITIONS: usize = 32;
/// Maximum number of check records in one command, which has no audit entry.
const MAX_COMMAND_UPDATES: usize = 256;

/// An instance's `ip:port:cluster`, and the health transition that a check caused, if any.
type EditedInstance = (String, Option<ResourceChange>);

/// The results of one batch, grouped by command.
#[derive(Debug, Default)]
struct Batch {
    services: BTreeSet<ServiceKey>,
    /// By `ip:port:cluster`.
    facts: BTreeMap<ServiceKey, BTreeMap<String, Metadata>>,
    /// The health transitions of persistent instances.
    transitions: Vec<(HealthTransition, ResourceChange)>,
    /// Changes of the check records of persistent instances.
    updates: Vec<CheckUpdate>,
    /// Edits of overlays.
    edits: BTreeMap<(ServiceKey, MetadataEdit), Vec<EditedInstance>>,
    /// The services whose record of their primary has to be reconciled, with their passing servers.
    new_primaries: BTreeMap<ServiceKey, Vec<String>>,
    /// Reports of servers that pass.
    passing_roles: BTreeMap<ServiceKey, Vec<RoleReport>>,
    other_roles: BTreeMap<ServiceKey, Vec<RoleReport>>,
}

impl Batch {
    /// Adds the results that differ from the committed state, and returns whether there are any.
    /// Nothing is stored for an instance that has left, but what is stored may be removed.
    fn add(
        &mut self,
        registry: &Registry,
        key: &ServiceKey,
        record: Option<&PrimaryRecord>,
        id: &str,
        row: &PendingRow,
    ) -> bool {
        let service = registry.view(key);
        let no_overlay = Overlay::default();
        let overlay = service.overlays.and_then(|all| all.get(id)).unwrap_or(&no_overlay);
        let snapshot = service.entry.and_then(|entry| entry.snapshot.as_ref());
        let is_listed = snapshot.is_some_and(|snapshot| snapshot.instances.get_by_id(id).is_some())
            || instance_with_id(id).is_some_and(|instance| registry.last_known.is_saved(key, &instance));
        let client = ClientId::Address { address: address_of(id).into(), ephemeral: false };
        let persistent = service.entry.and_then(|entry| entry.publications.get(&client)?.instances.first());
        let mut has_any = false;

        let is_transition = |health: &&PendingHealth| {
            if health.is_ephemeral {
                overlay.is_failed() == health.healthy && (is_listed || health.healthy)
            } else {
                persistent.is_some_and(|stored| stored.healthy != health.healthy)
            }
        };
        let transition = row.health.as_ref().filter(is_transition);
        if let Some(health) = transition {
            self.add_transition(key, id, health);
            has_any = true;
        }
        for (name, value) in &row.values {
            let has_lost_its_failure =
                *name == KEY_FAILED_BINDING && (transition.is_some() || !overlay.is_failed());
            let edit = match value {
                _ if has_lost_its_failure || overlay.metadata.get(name) == value.as_deref() => continue,
                Some(_) if !is_listed => continue,
                Some(value) => MetadataEdit::Put([(*name, value.as_str())].into_iter().collect()),
                None => MetadataEdit::Remove(vec![(*name).into()]),
            };
            self.edits.entry((key.clone(), edit)).or_default().push((id.to_owned(), None));
            has_any = true;
        }
        let are_new = |facts: &&Metadata| **facts != overlay.facts && (is_listed || facts.is_empty());
        if let Some(facts) = row.facts.as_ref().filter(are_new) {
            self.facts.entry(key.clone()).or_default().insert(id.to_owned(), facts.clone());
            has_any = true;
        }
        for update in &row.updates {
            if persistent.is_some_and(|stored| stored.check.updated(update) != stored.check) {
                self.updates.push(update.clone());
                has_any = true;
            }
        }
        let is_current =
            |one: &&RoleReport| record.is_some_and(|record| record.revision_of(id) == one.revision);
        if let Some(report) = row.role.as_ref().filter(is_current) {
            let is_passing = report.observation.as_ref().is_some_and(|observation| observation.is_passing);
            let reports = if is_passing { &mut self.passing_roles } else { &mut self.other_roles };
            reports.entry(key.clone()).or_default().push(report.clone());
            has_any = true;
        }
        self.services.extend(has_any.then(|| key.clone()));
        has_any
    }

    fn add_transition(&mut self, service: &ServiceKey, id: &str, health: &PendingHealth) {
        let service = service.clone();
        let address = address_of(id).to_owned();
        let healthy = health.healthy;
        let stamp = health.stamp.as_deref();
        let transition = audit::health_transition(&service, &address, healthy, &health.reason);
        if !health.is_ephemeral {
            let failed = stamp.map(Revisions::parse).unwrap_or_default();
            return self
                .transitions
                .push((HealthTransition { service, address, healthy, failed }, transition));
        }
        let edit = if healthy {
            MetadataEdit::Remove(vec![KEY_CHECKED.into(), KEY_FAILED_BINDING.into()])
        } else {
            let stamp = stamp.map(|stamp| (KEY_FAILED_BINDING, stamp));
            MetadataEdit::Put(stamp.into_iter().chain([(KEY_CHECKED, CHECK_FAILED)]).collect())
        };
        self.edits.entry((service, edit)).or_default().push((id.to_owned(), Some(transition)));
    }

    fn into_writes(self, date: Millis) -> Vec<BackgroundWrite> {
        let mut writes = Vec::new();
        let mut write = |command, transitions| writes.push(BackgroundWrite { command, transitions });
        let primary = |service, op| Command::FollowPrimary { service, op, at: date };
        for (service, passing) in self.new_primaries {
            write(primary(service, PrimaryOp::Reconcile { passing }), Vec::new());
        }
        // Lists hold back a primary until it is recorded, so its report precedes its facts.
        for (service, reports) in self.passing_roles {
            write(primary(service, PrimaryOp::Report(reports)), Vec::new());
        }
        // Facts precede the health: the protection threshold may show an unhealthy primary as healthy.
        for (service, facts) in self.facts {
            write(Command::SetFacts { service, facts }, Vec::new());
        }
        // Check records come after the facts, so that a newcomer has its facts when its first pass lists it.
        // They come before the health, so that a promoted server has its pass when it becomes healthy.
        for part in self.updates.chunks(MAX_COMMAND_UPDATES) {
            write(Command::RecordChecks(part.to_vec()), Vec::new());
        }
        for part in self.transitions.chunks(MAX_COMMAND_TRANSITIONS) {
            let (transitions, changes) = part.iter().cloned().unzip();
            write(Command::SetHealth { transitions }, changes);
        }
        for ((service, edit), edits) in self.edits {
            for part in edits.chunks(MAX_COMMAND_TRANSITIONS) {
                let (metadata_ids, changes): (_, Vec<_>) = part.iter().cloned().unzip();
                let command =
                    Command::BatchMetadata { service: service.clone(), metadata_ids, edit: edit.clone() };
                write(command, changes.into_iter().flatten().collect());
            }
        }
        // Reports of servers that do not pass come last. Lists follow such a report at once, and the event
        // for that change needs the reason, which is written with the health.
        for (service, reports) in self.other_roles {
            write(primary(service, PrimaryOp::Report(reports)), Vec::new());
        }
        writes
    }
}

impl PendingVerdicts {
    /// Returns the writes for the oldest results, and the number of their rows. The rows stay pending until
    /// [`Self::finish_batch`].
    ///
    /// `to_reconcile` returns the passing servers of a service whose record of its primary must be
    /// reconciled.
    pub(crate) fn take_writes<'a>(
        &mut self,
        registry: &Registry,
        date: Millis,
        to_reconcile: impl Fn(ServiceView<'_>) -> Option<Vec<String>>,
        record_of: impl Fn(&ServiceKey) -> Option<&'a PrimaryRecord>,
    ) -> (Vec<BackgroundWrite>, usize) {
        let mut batch = Batch::default();
        while batch.new_primaries.len() < MAX_BATCH_SERVICES
            && let Some(service) = self.new_primaries.pop_first()
        {
            if let Some(passing) = to_reconcile(registry.view(&service)) {
                batch.new_primaries.insert(service, passing);
            }
        }
        let mut visits = 0;
        let rows = self.fill_batch(|service, id, row| {
            visits += 1;
            let has_room = visits <= MAX_STEP_ITEMS && batch.services.len() < MAX_BATCH_SERVICES;
            has_room.then(|| batch.add(registry, service, record_of(service), id, row))
        });
        let rows = rows + batch.new_primaries.len();
        (batch.into_writes(date), rows)
    }
}
