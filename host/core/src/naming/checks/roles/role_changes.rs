//! Decides when a reported role sets an instance's health at once, and which role a failed instance is stored
//! with.
//!
//! For example, a check passes only primaries, and 10.0.0.2:3306 reports `role=replica` after a switchover.
//! The server becomes unhealthy with that one verdict. Its *rejected role* is stored with its facts, so that
//! the protection threshold does not show the replica to writers as healthy.

use super::RoleTracker;
use crate::model::published_facts::PublishedFacts;
use crate::naming::checks::inputs::Probed;
use crate::naming::checks::subject::Subject;
use crate::verdicts::facts::{PRIMARY, UNKNOWN_ROLE};
use crate::verdicts::plugin::{Outcome, Verdict};
use crate::verdicts::roles::{self, Role};

/// Maximum number of instances that are searched for a role.
const MAX_SEARCHED_INSTANCES: usize = 1_000;

impl RoleTracker {
    /// Corrects a verdict by the record of the primary, which fails a second primary. Returns whether the
    /// role in the verdict sets the health at once. `previous` is the target's preceding verdict.
    pub(crate) fn weigh_role(
        &mut self,
        probed: Probed<'_>,
        previous: Option<&Verdict>,
        verdict: &mut Verdict,
    ) -> bool {
        let subject = probed.subject;
        let record = self.primaries.by_service.get(subject.service.key);
        if record.is_none() && subject.expects_single_primary() {
            Self::await_record(verdict);
        }
        let is_decided = record.is_some_and(|record| record.correct(subject, verdict));
        probed.is_probed_here && (self.track_role(probed, previous, verdict) || is_decided)
    }

    /// Records the role in a verdict, and returns whether the role has changed. Such a verdict sets the
    /// health at once: thresholds, damping and second opinions guard against noise, which a server's own
    /// report is not.
    fn track_role(&mut self, probed: Probed<'_>, previous: Option<&Verdict>, verdict: &Verdict) -> bool {
        let Probed { id, subject, .. } = probed;
        let role = roles::reported(verdict);
        if verdict.outcome == Outcome::Inconclusive || (role.is_none() && !self.has_facts(id)) {
            return false;
        }
        let has_passed = verdict.outcome.is_pass();
        let was_held = previous.is_some_and(roles::is_second_primary);
        let accepted = &mut self.targets.entry(id).or_default().accepted_role;
        let accepted =
            if has_passed { std::mem::replace(accepted, role.map(str::to_owned)) } else { accepted.clone() };
        let published = self.published_facts(subject);
        let published = PublishedFacts::new(&published);
        let rejected = published.rejected_role_name();
        match role {
            Some(role) if has_passed => {
                let before = rejected.filter(|role| *role != UNKNOWN_ROLE).or(accepted.as_deref());
                was_held || before.or(published.role_name()).is_some_and(|before| before != role)
            }
            Some(role) => {
                roles::rejected(verdict).is_some()
                    && (rejected.is_some() || accepted.as_deref() != Some(role))
            }
            None => false,
        }
    }

    /// Returns whether the committed facts say that the instance has failed for its role.
    pub(crate) fn has_rejected_role(&self, subject: Subject<'_>) -> bool {
        PublishedFacts::new(&self.published_facts(subject)).rejected_role_name().is_some()
    }
}

impl Subject<'_> {
    /// Returns the role in which an unhealthy instance has failed, given its last verdict.
    pub(super) fn rejected_role<'a>(
        self,
        verdict: &'a Verdict,
        published: PublishedFacts<'a>,
        had_role: bool,
        has_single_primary: bool,
    ) -> Option<&'a str> {
        if roles::is_second_primary(verdict) {
            return Some(PRIMARY);
        }
        let mut current = published.rejected_role_name();
        // The warning about a second primary must end when that server is demoted or stopped.
        if current == Some(PRIMARY) && has_single_primary && verdict.outcome.is_failure() {
            current = Some(UNKNOWN_ROLE);
        }
        let is_silent = || verdict.outcome.is_failure() && roles::reported(verdict).is_none();
        let may_be_replaced = || has_single_primary || (had_role && self.rejects_replicas());
        // Other roles stay until the instance is healthy, so that a plugin cannot cause a write per check.
        let known = current.filter(|role| *role != UNKNOWN_ROLE).or(roles::rejected(verdict));
        known.or(current).or_else(|| (is_silent() && may_be_replaced()).then_some(UNKNOWN_ROLE))
    }

    /// Returns whether `published` names a stale primary while the service has a confirmed primary. The stale
    /// marker must be committed, so that two primaries whose plugin broke cannot yield to each other.
    pub(super) fn is_superseded_primary(self, published: PublishedFacts<'_>) -> bool {
        published.is_stale() && published.role() == Some(Role::Primary) && self.has_other_primary()
    }

    /// Returns whether an instance of the service has failed in a role other than primary.
    fn rejects_replicas(self) -> bool {
        let overlays = self.service.overlays.into_iter().flat_map(|all| all.values());
        overlays
            .take(MAX_SEARCHED_INSTANCES)
            .any(|overlay| PublishedFacts::new(&overlay.facts).rejected_role() == Some(Role::Replica))
    }

    /// Returns whether another instance of the service is a confirmed primary.
    fn has_other_primary(self) -> bool {
        let snapshot = self.service.entry.and_then(|entry| entry.snapshot.as_ref());
        let listed = snapshot.into_iter().flat_map(|snapshot| &snapshot.instances);
        listed
            .take(MAX_SEARCHED_INSTANCES)
            .any(|one| one.sort_key() != self.instance.sort_key() && one.is_confirmed_primary())
    }
}
