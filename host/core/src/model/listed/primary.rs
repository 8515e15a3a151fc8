//! Makes the list of a service follow its [recorded primary](crate::primary).
//!
//! The health and the facts of a server are separate writes, which may be lost or arrive in any order. The
//! record overrules them here, so that every reader of the list sees one primary at most. It makes no server
//! healthy.

use super::health::Health;
use super::inputs::{Committed, FactAge, ListedRole, Ruling, StatusInputs};
use crate::model::instance::Instance;
use crate::primary::{PrimaryRecord, ServerRecord};
use crate::verdicts::roles::Role;
use std::collections::BTreeSet;

/// The record of a service, as this member applies it.
pub(crate) struct PrimaryRules<'a> {
    record: &'a PrimaryRecord,
    has_roles: bool,
    /// The admitted servers that this member gives no writers, because it cannot report what it saw.
    doubts: &'a BTreeSet<String>,
}

/// A difference between the committed state of an instance and its listing.
enum Correction {
    /// It is unhealthy, and has failed in this role.
    Reject(ListedRole),
    /// It gets no calls until its role is recorded.
    HoldBack,
    /// It keeps its health, and loses the role primary.
    Demote,
    /// It has the role primary, although that fact is not committed, or has changed too often.
    Promote,
}

impl<'a> PrimaryRules<'a> {
    pub(crate) fn new(record: &'a PrimaryRecord, doubts: &'a BTreeSet<String>) -> Self {
        Self { record, has_roles: !record.lacks_roles(), doubts }
    }

    pub(super) fn correct(&self, inputs: &mut StatusInputs, instance: &Instance, committed: &Committed<'_>) {
        match self.correction(inputs, instance) {
            Some(Correction::Reject(role)) => {
                inputs.is_reported_down = inputs.health(instance, committed) == Health::ReportedDown;
                inputs.is_healthy = false;
                inputs.rejected_role = Some(role);
                inputs.ruling = Some(Ruling::Rejected);
                inputs.demote();
            }
            Some(Correction::HoldBack) => {
                inputs.ruling = Some(Ruling::HeldBack);
                inputs.demote();
            }
            Some(Correction::Demote) => inputs.demote(),
            Some(Correction::Promote) => inputs.role = Some(ListedRole::PRIMARY),
            None => {}
        }
    }

    fn correction(&self, inputs: &StatusInputs, instance: &Instance) -> Option<Correction> {
        let id = instance.metadata_id();
        let is_admitted = self.record.admits(&id);
        let published = inputs.role.and_then(ListedRole::known);
        let known = self.record.servers().get(&id);
        let role = known.and_then(ServerRecord::role);
        match known {
            _ if is_admitted && self.doubts.contains(&id) => Some(Correction::Reject(ListedRole::Unknown)),
            Some(known) if is_admitted && known.can_take_writes() => {
                // Stale facts may be those of a server that has been demoted since.
                let lacks_role = published != Some(Role::Primary) && inputs.facts != FactAge::Stale;
                (lacks_role && inputs.is_healthy && role.is_some()).then_some(Correction::Promote)
            }
            _ if !self.has_roles && published != Some(Role::Primary) => None,
            // This includes a replica that does not respond, which is no standby.
            Some(known) if known.observation.is_down() => Some(Correction::Reject(ListedRole::Unknown)),
            Some(known) if known.is_writable() && is_admitted => {
                inputs.is_healthy.then_some(Correction::Reject(ListedRole::PRIMARY))
            }
            Some(known) if known.is_writable() && !self.record.awaits_probes() => {
                Some(Correction::Reject(ListedRole::PRIMARY))
            }
            Some(known) if role == Some(Role::Replica) => {
                let is_replica = published == Some(Role::Replica) && inputs.rejected_role.is_none();
                let seen = &known.observation;
                let is_reader = self.record.admits_readers(known);
                let is_consistent = if inputs.is_healthy {
                    // One that accepts writes may have passed as a primary.
                    is_reader && seen.is_passing && (is_replica || !seen.has_channel)
                } else {
                    // A lagging replica has no rejected role, so that the protection threshold can revive it.
                    inputs.has_rejected_role() || (is_reader && is_replica)
                };
                Some(if is_consistent { Correction::Demote } else { Correction::Reject(ListedRole::REPLICA) })
            }
            // The check is being removed, and the record has yet to lose its last servers.
            None if published.is_none()
                && instance.check.revision().is_none()
                && self.record.recorded().is_none_or(|recorded| recorded.is_deregistered) =>
            {
                None
            }
            Some(_) | None if inputs.is_healthy => Some(Correction::HoldBack),
            Some(_) | None if inputs.has_rejected_role() => Some(Correction::Demote),
            Some(_) | None => Some(Correction::Reject(ListedRole::Unknown)),
        }
    }
}
