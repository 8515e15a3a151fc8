//! The health of a listed instance.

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
