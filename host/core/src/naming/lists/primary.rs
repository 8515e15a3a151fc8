//! Makes the list of a service follow its [recorded primary](crate::primary).
//!
//! The health and the facts of a server are separate writes, which may be lost or arrive in any order. The
//! record overrules them here, so that every reader of the list sees one primary at most. It makes no server
//! healthy.

use crate::check_state::Revisions;
use crate::facts::{KEY_REJECTED_ROLE, KEY_ROLE, KEY_STALE, PRIMARY, REPLICA, UNKNOWN_ROLE};
use crate::instance::{Instance, Metadata};
use crate::instance_health::Health;
use crate::instance_list::InstanceList;
use crate::primary::{PrimaryRecord, ServerObservation};
use crate::roles::Role;
use std::sync::Arc;

/// The record of a service, as this member applies it.
pub(in crate::naming) struct PrimaryRules<'a, F> {
    record: &'a PrimaryRecord,
    has_roles: bool,
    /// Selects the admitted servers that this member gives no writers, because it cannot report what it saw.
    is_doubted: F,
}

/// A difference between the committed state of an instance and its listing.
enum Correction {
    /// It is unhealthy, with this [`KEY_REJECTED_ROLE`].
    Reject(&'static str),
    /// It gets no calls until its role is recorded.
    HoldBack,
    /// It keeps its health, and loses the role primary.
    Demote,
    /// It has the role primary, although that fact is not committed, or has changed too often.
    Promote,
}

impl<'a, F: Fn(&str) -> bool> PrimaryRules<'a, F> {
    pub(in crate::naming) fn new(record: &'a PrimaryRecord, is_doubted: F) -> Self {
        Self { record, has_roles: record.has_roles(), is_doubted }
    }

    pub(in crate::naming) fn apply_to_all(&self, instances: &InstanceList) -> InstanceList {
        let mut listed = instances.clone();
        for instance in instances {
            if let Some(corrected) = self.apply(instance) {
                listed.put(instance.sort_key(), Some(Arc::new(corrected)));
            }
        }
        listed
    }

    /// Returns the listing of an instance whose overlay has been applied, if that differs.
    pub(in crate::naming) fn apply(&self, instance: &Instance) -> Option<Instance> {
        let corrected = match self.correction(instance)? {
            Correction::Reject(role) => rejected(instance, role),
            Correction::HoldBack => Instance {
                check: instance.check.with(|details| details.local.is_role_unknown = true),
                ..demoted(instance)
            },
            Correction::Demote => demoted(instance),
            Correction::Promote => Instance {
                metadata: instance.metadata.iter().chain([(KEY_ROLE, PRIMARY)]).collect(),
                ..instance.clone()
            },
        };
        (corrected != *instance).then_some(corrected)
    }

    fn correction(&self, instance: &Instance) -> Option<Correction> {
        let id = instance.metadata_id();
        let is_admitted = self.record.admits(&id);
        let published = Role::published(&instance.metadata);
        let check = &instance.check;
        let observation = self.record.servers().get(&id).map(|known| known.observation);
        let expects_role = self.has_roles || (self.record.has_departed() && check.awaits_role());
        match observation {
            _ if is_admitted && (self.is_doubted)(&id) => Some(Correction::Reject(UNKNOWN_ROLE)),
            Some(observation) if is_admitted && observation.can_take_writes() => {
                // A mask that has removed the role also marks the facts as stale.
                let lacks_role =
                    published != Some(Role::Primary) && instance.metadata.get(KEY_STALE).is_none();
                (lacks_role && instance.healthy && observation.role.is_some()).then_some(Correction::Promote)
            }
            _ if !expects_role && published != Some(Role::Primary) => None,
            // This includes a replica that does not respond, which is no standby.
            Some(ServerObservation { role: None, is_passing: false, .. }) => {
                Some(Correction::Reject(UNKNOWN_ROLE))
            }
            Some(ServerObservation { role: Some(Role::Primary), .. }) if is_admitted => {
                instance.healthy.then_some(Correction::Reject(PRIMARY))
            }
            Some(ServerObservation { role: Some(Role::Primary), .. }) => Some(Correction::Reject(PRIMARY)),
            Some(ServerObservation { role: Some(Role::Replica), is_passing, .. }) => {
                // A lagging replica has no rejected role, so that the protection threshold can revive it.
                let has_own_facts = published == Some(Role::Replica) || instance.has_rejected_role();
                let is_consistent = if instance.healthy { is_passing } else { has_own_facts };
                Some(if is_consistent { Correction::Demote } else { Correction::Reject(REPLICA) })
            }
            // The check is being removed, and the record has yet to lose its last servers.
            None if published.is_none() && check.revision().is_none() && self.record.primary().is_none() => {
                None
            }
            Some(_) | None if instance.healthy => Some(Correction::HoldBack),
            Some(_) | None if instance.has_rejected_role() => Some(Correction::Demote),
            Some(_) | None => Some(Correction::Reject(UNKNOWN_ROLE)),
        }
    }
}

fn without_primary_role(metadata: &Metadata) -> impl Iterator<Item = (&str, &str)> {
    let is_primary = Role::published(metadata) == Some(Role::Primary);
    metadata.iter().filter(move |(key, _)| !(is_primary && *key == KEY_ROLE))
}

fn demoted(instance: &Instance) -> Instance {
    Instance { metadata: without_primary_role(&instance.metadata).collect(), ..instance.clone() }
}

fn rejected(instance: &Instance, role: &'static str) -> Instance {
    let is_reported_down = instance.health() == Health::ReportedDown;
    let check = instance.check.with(|details| {
        details.local.is_reported_down = is_reported_down;
        // Some clients call whatever is listed, so it is omitted as after a committed failure.
        let hiding = details.local.coverage.as_ref().filter(|coverage| coverage.hides_failures);
        if let Some(coverage) = hiding.filter(|_| details.failed.is_empty()) {
            details.failed = Revisions::NONE.followed_by(&coverage.revision);
        }
    });
    let metadata = without_primary_role(&instance.metadata).chain([(KEY_REJECTED_ROLE, role)]).collect();
    Instance { healthy: false, metadata, check, ..instance.clone() }
}
