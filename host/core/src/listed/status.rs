//! Derives the status of a listed instance.

use super::{FactMask, PrimaryRules};
use crate::check_state::{CheckState, Presence};
use crate::facts::{self, PublishedFacts};
use crate::instance::{Instance, Metadata, Overlay};
use crate::roles::Role;

static NO_FACTS: Metadata = Metadata::new();

/// The actual health of an instance, whatever clients are shown. The first variant that applies wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// Its client or an operator reports it as unhealthy, or its heartbeats have stopped.
    ReportedDown,
    /// Its check rejects it as a replica.
    Standby,
    /// A failure of its check is committed.
    Failing,
    /// Its check has given no verdict for 30 s.
    Unchecked,
    /// It is a newcomer under `--readiness`.
    Starting {
        /// Whether it has failed a probe of its current check.
        has_failed: bool,
    },
    /// This registration has yet to pass its current check.
    Pending,
    /// It passes its check, or has none.
    Working,
}

impl Health {
    /// Returns whether it is unhealthy other than by design.
    pub const fn is_failure(self) -> bool {
        matches!(self, Self::ReportedDown | Self::Failing)
    }

    /// Returns whether it has been admitted to service, and is not known to fail.
    pub const fn is_presumed_working(self) -> bool {
        matches!(self, Self::Unchecked | Self::Pending | Self::Working)
    }

    /// Returns whether clients call it healthy.
    pub(super) const fn is_healthy(self) -> bool {
        !matches!(self, Self::ReportedDown | Self::Standby | Self::Failing)
    }
}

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

/// What the node has concluded about a listed instance. Every instance has one, so it fits in a word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// Its actual health.
    pub health: Health,
    /// The age of its published facts.
    pub facts: FactAge,
    pub(super) check: Option<CheckState>,
    pub(super) role: Option<ListedRole>,
    /// The role in which it has failed.
    pub(super) rejected_role: Option<ListedRole>,
    pub(super) ruling: Option<Ruling>,
    /// The health in its registration.
    pub(super) is_reported_healthy: bool,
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

/// What this member knows beyond the committed results of a check.
#[derive(Clone, Copy)]
pub(crate) struct Corrections<'a> {
    pub mask: Option<FactMask>,
    pub primary: Option<&'a PrimaryRules<'a>>,
}

impl Corrections<'_> {
    pub(crate) const NONE: Self = Self { mask: None, primary: None };

    pub(super) const fn is_empty(self) -> bool {
        self.mask.is_none() && self.primary.is_none()
    }
}

/// The inputs of a status, which the mask and the recorded primary correct in turn.
pub(super) struct Findings {
    pub is_healthy: bool,
    /// Whether it would be unhealthy whatever its check says.
    pub is_reported_down: bool,
    pub role: Option<ListedRole>,
    pub rejected_role: Option<ListedRole>,
    pub facts: FactAge,
    pub ruling: Option<Ruling>,
}

impl Findings {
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

    fn check_state(&self, instance: &Instance, committed: &Committed<'_>) -> Option<CheckState> {
        // The overlay's failure outlasts a removed check by a moment.
        let is_checked = instance.check.revision().is_some() || committed.has_failed;
        is_checked.then(|| match instance.check.has_fresh_pass() {
            _ if self.fails_check(instance, committed) => CheckState::Failing,
            true => CheckState::Passing,
            false => CheckState::Pending,
        })
    }
}

impl Status {
    /// Derives the status of `instance`. This is the only constructor.
    pub(super) fn derive(
        instance: &Instance,
        committed: &Committed<'_>,
        corrections: Corrections<'_>,
    ) -> Self {
        // A saved list has the health that the failure caused.
        let is_saved = instance.check.local.presence == Presence::Saved;
        let mut findings = Findings {
            is_healthy: instance.healthy && !committed.has_failed,
            is_reported_down: committed.has_failed && !instance.healthy && !is_saved,
            role: committed.facts.role_name().map(ListedRole::parse),
            rejected_role: committed.facts.rejected_role_name().map(ListedRole::parse),
            facts: if committed.facts.is_stale() { FactAge::Stale } else { FactAge::Current },
            ruling: None,
        };
        if let Some(mask) = corrections.mask {
            mask.correct(&mut findings, committed.facts);
        }
        if let Some(rules) = corrections.primary {
            rules.correct(&mut findings, instance, committed);
        }
        Self {
            health: findings.health(instance, committed),
            facts: findings.facts,
            check: findings.check_state(instance, committed),
            role: findings.role,
            rejected_role: findings.rejected_role,
            ruling: findings.ruling,
            is_reported_healthy: instance.healthy,
        }
    }
}
