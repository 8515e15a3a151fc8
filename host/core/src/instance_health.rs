//! The health of a listed instance, decoded from its stored flags and its check record.

use crate::check_state::CheckState;
use crate::facts::{KEY_REJECTED_ROLE, PRIMARY, UNKNOWN_ROLE};
use crate::instance::Instance;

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
    Blind,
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
        matches!(self, Self::Blind | Self::Pending | Self::Working)
    }
}

impl Instance {
    /// Decodes the health of an instance of a snapshot.
    pub fn health(&self) -> Health {
        let check = &self.check;
        if !self.healthy {
            // A primary that has failed has a rejected role too.
            return match self.metadata.get(KEY_REJECTED_ROLE) {
                _ if self.is_reported_down() => Health::ReportedDown,
                Some(role) if role != PRIMARY && role != UNKNOWN_ROLE => Health::Standby,
                _ => Health::Failing,
            };
        }
        if check.lacks_verdicts() {
            Health::Blind
        } else if check.awaits_readiness() {
            Health::Starting { has_failed: check.is_known_unready() }
        } else if check.revision().is_some() && !check.has_fresh_pass() {
            Health::Pending
        } else {
            Health::Working
        }
    }

    /// Returns the state of a listed instance's check, or `None` if nothing probes it.
    ///
    /// Unlike [`Health`], it is independent of what the client reports.
    pub fn check_state(&self) -> Option<CheckState> {
        // The overlay's failure outlasts a removed check by a moment.
        let is_checked = self.check.revision().is_some() || self.check.local.has_failed;
        is_checked.then(|| match self.check.has_fresh_pass() {
            _ if self.has_committed_failure() => CheckState::Failing,
            true => CheckState::Passing,
            false => CheckState::Pending,
        })
    }

    /// Returns whether a failure of its check makes it unhealthy.
    fn has_committed_failure(&self) -> bool {
        let check = &self.check;
        // A saved instance carries its failure, with or without the overlay.
        let has_record = !check.failed.is_empty() || self.has_rejected_role();
        // Only its check sets the health of a checked persistent instance.
        let is_set_by_check = !self.ephemeral && check.revision().is_some();
        check.local.has_failed || (!self.healthy && (has_record || is_set_by_check))
    }

    /// Returns whether an unhealthy instance would be so whatever its check says.
    fn is_reported_down(&self) -> bool {
        !self.has_committed_failure() || (self.ephemeral && self.check.local.is_reported_down)
    }

    /// Returns whether it must pass its check before it gets calls beside an instance that has passed.
    pub(crate) fn awaits_admission(&self) -> bool {
        self.check.awaits_readiness() || (self.healthy && self.check.awaits_role())
    }

    /// Returns whether operators and its client let consumers call it. Only such instances count for the
    /// state of their service.
    pub fn is_in_service(&self) -> bool {
        self.enabled && self.weight > 0.0
    }
}
