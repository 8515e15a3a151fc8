//! The typed inputs of a status.

use super::health::Health;
use crate::model::instance::{Instance, Metadata, Overlay};
use crate::model::published_facts::PublishedFacts;
use crate::verdicts::check_state::CheckState;
use crate::verdicts::facts;
use crate::verdicts::roles::Role;

static NO_FACTS: Metadata = Metadata::new();

/// Whether the published facts of an instance can be relied on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FactAge {
    /// Its check confirms them, or it has none.
    Current,
    /// They cannot be confirmed or updated.
    Stale,
    /// They belong to a registration that has ended, and are hidden.
    Ended,
}

/// A role in the facts of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ListedRole {
    Known(Role),
    /// The server does not respond, and may return in any role.
    Unknown,
}

impl ListedRole {
    pub(super) const PRIMARY: Self = Self::Known(Role::Primary);
    pub(super) const REPLICA: Self = Self::Known(Role::Replica);

    pub(super) fn parse(text: &str) -> Self {
        Role::parse(text).map_or(Self::Unknown, Self::Known)
    }

    pub(super) const fn known(self) -> Option<Role> {
        if let Self::Known(role) = self { Some(role) } else { None }
    }

    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::PRIMARY => facts::PRIMARY,
            Self::REPLICA => facts::REPLICA,
            Self::Unknown => facts::UNKNOWN_ROLE,
        }
    }
}

/// The way in which the recorded primary keeps calls from an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ruling {
    /// It is unhealthy.
    Rejected,
    /// It gets no calls until its role is recorded.
    HeldBack,
}

/// The committed results of an instance's check that its registration lacks.
pub(super) struct Committed<'a> {
    /// Whether an ephemeral instance fails.
    pub has_failed: bool,
    pub facts: PublishedFacts<'a>,
}

impl<'a> Committed<'a> {
    pub(super) fn from_overlay(instance: &Instance, overlay: Option<&'a Overlay>) -> Self {
        // A persistent instance has its own health, and may have replaced an ephemeral one that failed.
        let has_failed = instance.ephemeral && overlay.is_some_and(Overlay::is_failed);
        Self { has_failed, facts: PublishedFacts::new(overlay.map_or(&NO_FACTS, |overlay| &overlay.facts)) }
    }

    pub(super) const fn from_rendered(instance: &'a Instance) -> Self {
        Self { has_failed: false, facts: PublishedFacts::new(&instance.metadata) }
    }
}

/// The inputs of a status, which the mask and the recorded primary correct in turn.
pub(super) struct StatusInputs {
    pub is_healthy: bool,
    /// Whether it would be unhealthy whatever its check says.
    pub is_reported_down: bool,
    pub role: Option<ListedRole>,
    pub rejected_role: Option<ListedRole>,
    pub facts: FactAge,
    pub ruling: Option<Ruling>,
}

impl StatusInputs {
    pub(super) const fn has_rejected_role(&self) -> bool {
        !self.is_healthy && self.rejected_role.is_some()
    }

    /// Removes the role primary.
    pub(super) fn demote(&mut self) {
        self.role.take_if(|role| *role == ListedRole::PRIMARY);
    }

    /// Returns whether a failure of its check makes it unhealthy.
    fn fails_check(&self, instance: &Instance, committed: &Committed<'_>) -> bool {
        // A saved instance carries its failure, with or without the overlay.
        let has_record = !instance.check.failed.is_empty() || self.rejected_role.is_some();
        // Only its check sets the health of a checked persistent instance.
        let is_set_by_check = !instance.ephemeral && instance.check.revision().is_some();
        committed.has_failed || (!self.is_healthy && (has_record || is_set_by_check))
    }

    pub(super) fn health(&self, instance: &Instance, committed: &Committed<'_>) -> Health {
        let check = &instance.check;
        if !self.is_healthy {
            if !self.fails_check(instance, committed) || (instance.ephemeral && self.is_reported_down) {
                Health::ReportedDown
            } else if self.rejected_role == Some(ListedRole::REPLICA) {
                Health::Standby
            } else {
                Health::Failing
            }
        } else if check.lacks_verdicts() {
            Health::Unchecked
        } else if check.awaits_readiness() {
            Health::Starting { has_failed: check.is_known_unready() }
        } else if check.revision().is_some() && !check.has_fresh_pass() {
            Health::Pending
        } else {
            Health::Working
        }
    }

    pub(super) fn check_state(&self, instance: &Instance, committed: &Committed<'_>) -> Option<CheckState> {
        // The overlay's failure outlasts a removed check by a moment.
        let is_checked = instance.check.revision().is_some() || committed.has_failed;
        is_checked.then(|| match instance.check.has_fresh_pass() {
            _ if self.fails_check(instance, committed) => CheckState::Failing,
            true => CheckState::Passing,
            false => CheckState::Pending,
        })
    }
}
