//! The durable writes that result from checks, batched within a step.

use super::Subject;
use crate::audit::{self, ResourceChange};
use crate::check_state::{CheckUpdate, Revisions};
use crate::ids::ServiceKey;
use crate::instance::{CHECK_FAILED, KEY_CHECKED, KEY_FAILED_BINDING, Metadata};
use crate::naming::Effect;
use crate::persist::{Command, HealthTransition, MetadataEdit};
use crate::primary::{PrimaryOp, RoleReport};
use crate::time::Millis;
use std::collections::BTreeMap;

/// An instance's `ip:port:cluster`, and the health transition that a check caused, if any.
type EditedInstance = (String, Option<ResourceChange>);

/// Results that wait to be proposed.
#[derive(Debug, Default)]
pub(super) struct Proposals {
    /// By `ip:port:cluster`.
    facts: BTreeMap<ServiceKey, BTreeMap<String, Metadata>>,
    /// Those of persistent instances.
    transitions: Vec<(HealthTransition, ResourceChange)>,
    /// Changes of the check records of persistent instances.
    updates: Vec<CheckUpdate>,
    /// Edits of overlays.
    edits: BTreeMap<(ServiceKey, MetadataEdit), Vec<EditedInstance>>,
    /// The services that need a record of their primary, with their passing servers.
    new_primaries: BTreeMap<ServiceKey, Vec<String>>,
    /// Reports of servers that pass.
    passing_roles: BTreeMap<ServiceKey, Vec<RoleReport>>,
    other_roles: BTreeMap<ServiceKey, Vec<RoleReport>>,
}

impl Proposals {
    pub(super) fn is_empty(&self) -> bool {
        let Self { facts, transitions, updates, edits, new_primaries, passing_roles, other_roles } = self;
        let has_no_roles = new_primaries.is_empty() && passing_roles.is_empty() && other_roles.is_empty();
        facts.is_empty() && transitions.is_empty() && updates.is_empty() && edits.is_empty() && has_no_roles
    }

    pub(super) fn start_primary(&mut self, service: &ServiceKey, passing: Vec<String>) {
        self.new_primaries.insert(service.clone(), passing);
    }

    pub(super) fn report_role(&mut self, service: &ServiceKey, report: RoleReport) {
        let is_passing = report.observation.is_some_and(|observation| observation.is_passing);
        let reports = if is_passing { &mut self.passing_roles } else { &mut self.other_roles };
        reports.entry(service.clone()).or_default().push(report);
    }

    pub(super) fn set_facts(&mut self, service: &ServiceKey, id: String, facts: Metadata) {
        self.facts.entry(service.clone()).or_default().insert(id, facts);
    }

    pub(super) fn cancel_facts(&mut self, service: &ServiceKey, id: &str) {
        self.facts.get_mut(service).and_then(|pending| pending.remove(id));
    }

    pub(super) fn record(&mut self, update: CheckUpdate) {
        self.updates.push(update);
    }

    pub(super) fn edit_overlay(
        &mut self,
        subject: Subject<'_>,
        edit: MetadataEdit,
        transition: Option<ResourceChange>,
    ) {
        let edits = self.edits.entry((subject.service.key.clone(), edit)).or_default();
        edits.push((subject.instance.metadata_id(), transition));
    }

    /// Proposes a transition. A failure is stored with the `stamp` of its check.
    pub(super) fn set_health(
        &mut self,
        subject: Subject<'_>,
        healthy: bool,
        reason: &str,
        stamp: Option<&str>,
    ) {
        let service = subject.service.key.clone();
        let address = subject.instance.address();
        let transition = audit::health_transition(&service, &address, healthy, reason);
        if !subject.instance.ephemeral {
            let failed = stamp.filter(|_| !healthy).map(Revisions::parse).unwrap_or_default();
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
        self.edit_overlay(subject, edit, Some(transition));
    }

    pub(super) fn append_to(self, date: Millis, effects: &mut Vec<Effect>) {
        let mut propose = |command, transitions| effects.push(Effect::Propose { command, transitions });
        let primary = |service, op| Command::Primary { service, op, at: date };
        for (service, passing) in self.new_primaries {
            propose(primary(service, PrimaryOp::Start { passing }), Vec::new());
        }
        // Lists hold back a primary until it is recorded, so its report precedes its facts.
        for (service, reports) in self.passing_roles {
            propose(primary(service, PrimaryOp::Report(reports)), Vec::new());
        }
        // Facts precede the health: the protection threshold may show an unhealthy primary as healthy.
        for (service, facts) in self.facts.into_iter().filter(|(_, facts)| !facts.is_empty()) {
            propose(Command::SetFacts { service, facts }, Vec::new());
        }
        if !self.updates.is_empty() {
            propose(Command::RecordChecks(self.updates), Vec::new());
        }
        if !self.transitions.is_empty() {
            let (transitions, changes) = self.transitions.into_iter().unzip();
            propose(Command::SetHealth { transitions }, changes);
        }
        for ((service, edit), edits) in self.edits {
            let (metadata_ids, changes): (_, Vec<_>) = edits.into_iter().unzip();
            propose(
                Command::BatchMetadata { service, metadata_ids, edit },
                changes.into_iter().flatten().collect(),
            );
        }
        // Lists follow these at once, and their events need the reason that comes with the health.
        for (service, reports) in self.other_roles {
            propose(primary(service, PrimaryOp::Report(reports)), Vec::new());
        }
    }
}
