//! The health of a listed instance, decoded from its stored flags and its check record.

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
            let role = self.metadata.get(KEY_REJECTED_ROLE);
            return match role {
                _ if self.is_reported_down(role.is_some()) => Health::ReportedDown,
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

    /// Returns whether an unhealthy instance would be so whatever its check says.
    fn is_reported_down(&self, has_rejected_role: bool) -> bool {
        let check = &self.check;
        // A saved instance carries its failure, with or without the overlay.
        let has_failed = check.local.has_failed || !check.failed.is_empty() || has_rejected_role;
        if self.ephemeral {
            !has_failed || check.local.is_reported_down
        } else {
            !has_failed && check.revision().is_none()
        }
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
