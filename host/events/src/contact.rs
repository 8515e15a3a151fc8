//! Decides whether this member's view counts as the cluster's. There is no I/O here.
//!
//! A member cannot tell the failure of others from its own isolation, and one that catches up sees old
//! changes as new. So after any sign of either, its hooks wait until a quorum confirms that it is up to date.

use muster_cluster::member::Member;
use muster_core::Millis;
use muster_core::cluster::members::RECHECK_INTERVAL;
use std::collections::BTreeSet;

/// Time in doubt after which a member leaves its hooks to the others. It outlasts an election.
pub(crate) const MAX_DOUBT: Millis = Millis::from_secs(5);
/// Time after a partition within which all members have exchanged reports.
const SETTLE_TIME: Millis = Millis(RECHECK_INTERVAL.0 + 2_000);

/// This member's contact with a quorum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Contact {
    /// Its view counts.
    #[default]
    Confirmed,
    /// It keeps its hooks, but delivers nothing.
    InDoubt,
    /// It has left its hooks to the others.
    Lost,
}

#[derive(Debug, Default)]
pub(crate) struct ContactTracker {
    contact: Contact,
    /// The latest observation with a confirmed contact.
    confirmed_at: Option<Millis>,
    /// Before this time, no confirmation counts.
    settled_at: Millis,
    /// The addresses of the other members that were serving at the latest observation.
    serving: BTreeSet<String>,
}

impl ContactTracker {
    pub(crate) const fn contact(&self) -> Contact {
        self.contact
    }

    /// Returns whether to ask a quorum for confirmation; `false` voids a pending request. `now` is monotonic
    /// and includes pauses. The first of `members` is this node.
    pub(crate) fn observe(&mut self, now: Millis, is_fresh: bool, members: &[Member]) -> bool {
        let serving = members.iter().skip(1).filter(|member| member.state.is_serving());
        let serving: BTreeSet<_> = serving.map(|member| member.address.clone()).collect();
        let has_new_doubt = !is_fresh || !self.serving.is_subset(&serving);
        let is_cut_off = !is_fresh && (serving.len() + 1) * 2 <= members.len();
        // This also holds after the process was suspended.
        let is_overdue = now.since(*self.confirmed_at.get_or_insert(now)) >= MAX_DOUBT;
        self.serving = serving;
        match self.contact {
            _ if members.len() <= 1 => self.confirm(now),
            Contact::Lost if is_fresh => {}
            Contact::Lost => self.lose(now),
            _ if is_cut_off || is_overdue => self.lose(now),
            Contact::Confirmed if !has_new_doubt => self.confirm(now),
            Contact::Confirmed | Contact::InDoubt => self.contact = Contact::InDoubt,
        }
        self.contact != Contact::Confirmed && !has_new_doubt && now >= self.settled_at
    }

    /// Records that this member is up to date.
    pub(crate) const fn confirm(&mut self, now: Millis) {
        self.contact = Contact::Confirmed;
        self.confirmed_at = Some(now);
    }

    fn lose(&mut self, now: Millis) {
        self.contact = Contact::Lost;
        self.settled_at = now + SETTLE_TIME;
    }
}

#[cfg(test)]
mod tests {
    use super::Contact::{Confirmed, InDoubt, Lost};
    use super::*;
    use muster_cluster::member::MemberState;

    /// Observes three members at each second, with the freshness and the number that are up.
    fn after(steps: &[(u64, bool, u16)]) -> (Contact, bool) {
        let mut tracker = ContactTracker::default();
        let mut asks = false;
        for &(second, is_fresh, up) in [(0, true, 3)].iter().chain(steps) {
            let state = |port| if port <= up { MemberState::Up } else { MemberState::Down };
            let members = [1, 2, 3].map(|port| Member::new("h", port, state(port)));
            asks = tracker.observe(Millis::from_secs(second), is_fresh, &members);
        }
        (tracker.contact(), asks)
    }

    #[test]
    fn election_or_failed_member_needs_only_a_confirmation() {
        assert_eq!(after(&[(4, true, 3), (8, true, 3)]), (Confirmed, false));
        assert_eq!(after(&[(1, true, 2)]), (InDoubt, false));
        assert_eq!(after(&[(1, true, 2), (2, true, 2)]), (InDoubt, true));
        assert_eq!(after(&[(1, false, 3), (4, true, 3)]), (InDoubt, true));
    }

    #[test]
    fn isolated_or_suspended_member_settles_before_it_asks() {
        assert_eq!(after(&[(1, false, 1)]), (Lost, false));
        assert_eq!(after(&[(60, true, 3)]), (Lost, false));
        assert_eq!(after(&[(1, false, 3), (5, false, 3), (30, false, 1), (36, true, 3)]), (Lost, false));
        assert_eq!(after(&[(30, false, 1), (37, true, 3)]), (Lost, true));
    }

    #[test]
    fn standalone_node_needs_no_confirmation() {
        let mut tracker = ContactTracker::default();
        tracker.observe(Millis(0), false, &[Member::new("h", 1, MemberState::Up)]);
        assert_eq!(tracker.contact(), Confirmed);
    }
}
