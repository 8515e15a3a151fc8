//! Derives the status of a listed instance.

use super::fact_mask::FactMask;
use super::health::Health;
use super::inputs::{Committed, FactAge, ListedRole, Ruling, StatusInputs};
use super::primary::PrimaryRules;
use crate::model::instance::Instance;
use crate::verdicts::check_state::{CheckState, Presence};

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

impl Status {
    /// Derives the status of `instance`. This is the only constructor.
    pub(super) fn derive(
        instance: &Instance,
        committed: &Committed<'_>,
        corrections: Corrections<'_>,
    ) -> Self {
        // A saved list has the health that the failure caused.
        let is_saved = instance.check.local.presence == Presence::Saved;
        let mut inputs = StatusInputs {
            is_healthy: instance.healthy && !committed.has_failed,
            is_reported_down: committed.has_failed && !instance.healthy && !is_saved,
            role: committed.facts.role_name().map(ListedRole::parse),
            rejected_role: committed.facts.rejected_role_name().map(ListedRole::parse),
            facts: if committed.facts.is_stale() { FactAge::Stale } else { FactAge::Current },
            ruling: None,
        };
        if let Some(mask) = corrections.mask {
            mask.correct(&mut inputs, committed.facts);
        }
        if let Some(rules) = corrections.primary {
            rules.correct(&mut inputs, instance, committed);
        }
        Self {
            health: inputs.health(instance, committed),
            facts: inputs.facts,
            check: inputs.check_state(instance, committed),
            role: inputs.role,
            rejected_role: inputs.rejected_role,
            ruling: inputs.ruling,
            is_reported_healthy: instance.healthy,
        }
    }
}
