//! The rules of 0.8.0 for a single primary, by which each member infers it from its own copy of the list.
//!
//! They apply to a service until it has a [record](crate::primary), which needs all members to be upgraded.
//! Remove this file, `awaits_upgrade` and `inferred_rivals` when 0.10.0 opens.

use super::{HealthChecks, Subject};
use crate::instance::Instance;
use crate::plugin::{Outcome, Verdict};
use crate::roles::{self, Role, is_confirmed_primary, is_listed_primary};

impl HealthChecks {
    /// Fails a server that acts as a primary while clients get another one.
    /// Returns whether the verdict sets the health at once, because another server has taken over.
    pub(super) fn infer_primary(&self, subject: Subject<'_>, verdict: &mut Verdict) -> bool {
        let published = self.published_facts(subject);
        let is_second = if verdict.outcome.is_pass() && Role::of(verdict) == Some(Role::Primary) {
            let was_replica =
                [Role::published(&published), Role::rejected(&published)].contains(&Some(Role::Replica));
            // Only a replica may replace a primary that gives no verdicts. A former primary has older data.
            let is_rival = if was_replica { is_confirmed_primary } else { is_listed_primary };
            let is_listed =
                |one: &Instance| one.sort_key() == subject.instance.sort_key() && is_listed_primary(one);
            subject.has_other(is_rival) && !subject.is_any_listed(is_listed)
        } else {
            verdict.outcome == Outcome::Inconclusive && subject.is_superseded_primary(&published)
        };
        if is_second {
            let message = "the server acts as a primary, but another instance already is the primary";
            *verdict = Verdict::from_host(Outcome::Failed, roles::SECOND_PRIMARY, message);
        }
        verdict.outcome.is_failure()
            && roles::reported(verdict).is_none()
            && Role::published(&published) == Some(Role::Primary)
            && subject.has_other(is_confirmed_primary)
    }
}
