//! The fact `role`, which tells the primary of a service from its replicas. The rules apply to any check that
//! reports it.

use crate::verdicts::facts::{self, PRIMARY, ROLE, UNKNOWN_ROLE};
use crate::verdicts::plugin::{Outcome, Verdict};
use serde::{Deserialize, Serialize};

/// Ends of the codes of failures that are about replication, and not about the role.
const REPLICATION_SUFFIXES: [&str; 2] = [".lag", ".link-down"];

/// Code of the verdict that fails a writable server because it is not the primary of its service.
pub const SECOND_PRIMARY: &str = "host.second-primary";

/// Whether a server accepts writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "ServerRole")]
pub enum Role {
    /// It accepts writes.
    Primary,
    /// It has any other role, whatever its check calls that.
    Replica,
}

impl Role {
    /// Case does not matter, as in the DNS name that selects a role.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        (text != UNKNOWN_ROLE)
            .then(|| if text.eq_ignore_ascii_case(PRIMARY) { Self::Primary } else { Self::Replica })
    }

    /// Returns the role that a conclusive verdict reports.
    pub fn of(verdict: &Verdict) -> Option<Self> {
        if is_second_primary(verdict) { Some(Self::Primary) } else { Self::parse(reported(verdict)?) }
    }
}

/// Returns whether a verdict has the code [`SECOND_PRIMARY`].
pub fn is_second_primary(verdict: &Verdict) -> bool {
    verdict.code == SECOND_PRIMARY
}

/// Returns the role that a conclusive verdict reports, in the words of its check.
pub fn reported(verdict: &Verdict) -> Option<&str> {
    facts::value(&verdict.facts, ROLE).filter(|_| verdict.outcome != Outcome::Inconclusive)
}

/// Returns the role in which a verdict fails the instance. Lag does not count, because lagging replicas are
/// better than none.
pub fn rejected(verdict: &Verdict) -> Option<&str> {
    reported(verdict).filter(|_| verdict.outcome.is_failure() && !is_lagging(verdict))
}

/// Returns whether a verdict fails a replica for its lag or its link.
pub(crate) fn is_lagging(verdict: &Verdict) -> bool {
    verdict.outcome.is_failure() && REPLICATION_SUFFIXES.iter().any(|suffix| verdict.code.ends_with(suffix))
}
