//! Which of two members stands, when both find out at the same time that nobody leads.
//!
//! A candidate that is overtaken by another one in the next term loses both their time: the winner of the first election
//! is loyal to itself, refuses the second candidate, and is given up by the voters that follow that one. So whoever
//! agrees to another member's election leaves it the time for it, and of two that ask each other the one with the
//! greater id goes on.

use crate::types::NodeId;
use std::time::Duration;
use tokio::time::Instant;

/// Time for an election: a vote on the disk of the candidate, and one on that of each voter.
const ELECTION: Duration = Duration::from_millis(250);

/// What a member does about the next election.
#[derive(Debug, Default)]
pub(crate) struct Candidacy {
    /// it asks the others whether they would vote for it
    canvasses: bool,
    /// it asked for votes then
    stood: Option<Instant>,
    /// it agreed then that another one stands
    agreed: Option<Instant>,
}

impl Candidacy {
    /// Whether this member may ask the others now. [`end`](Self::end) says that it has.
    pub(crate) fn begin(&mut self, now: Instant) -> bool {
        self.canvasses = !self.yields(now);
        self.canvasses
    }

    pub(crate) fn end(&mut self) {
        self.canvasses = false;
    }

    /// Whether this member, which the others would vote for, still should stand. If so, it does.
    pub(crate) fn stand(&mut self, now: Instant) -> bool {
        let stands = !self.yields(now);
        if stands {
            self.stood = Some(now);
        }
        stands
    }

    /// Whether `other` should stand, as far as this member, `own`, may do so itself. `ahead`: the log of the other one is
    /// longer. Members of releases that do not say who they are go first.
    pub(crate) fn agrees(&mut self, now: Instant, own: NodeId, other: Option<NodeId>, ahead: bool) -> bool {
        let stands = is_within(self.stood, now, ELECTION);
        let first = self.canvasses && !ahead && other.is_some_and(|other| other < own);
        let agrees = !stands && !first;
        if agrees {
            self.agree(now);
        }
        agrees
    }

    /// Another member has the vote of this one, or will have it.
    pub(crate) fn agree(&mut self, now: Instant) {
        // Somebody who asks again and again without ever winning must not keep this member from it.
        if !is_within(self.agreed, now, ELECTION * 2) {
            self.agreed = Some(now);
        }
    }

    fn yields(&self, now: Instant) -> bool {
        is_within(self.agreed, now, ELECTION)
    }
}

fn is_within(at: Option<Instant>, now: Instant, time: Duration) -> bool {
    at.is_some_and(|at| now.saturating_duration_since(at) < time)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOON: Duration = Duration::from_millis(1);

    #[test]
    fn of_two_that_ask_each_other_one_stands() {
        let now = Instant::now();
        let (mut one, mut two) = (Candidacy::default(), Candidacy::default());
        assert!(one.begin(now) && two.begin(now));
        assert!(one.agrees(now + SOON, 1, Some(2), false));
        assert!(!two.agrees(now + SOON, 2, Some(1), false));
        assert!(!one.stand(now + SOON * 2));
        assert!(two.stand(now + SOON * 2));
        // its election goes on
        assert!(!two.agrees(now + SOON * 3, 2, Some(3), true));
        assert!(!one.begin(now + SOON * 3));
    }

    #[test]
    fn who_asks_first_stands() {
        let now = Instant::now();
        let (mut one, mut two) = (Candidacy::default(), Candidacy::default());
        assert!(one.begin(now));
        assert!(two.agrees(now + SOON, 2, Some(1), false));
        assert!(!two.begin(now + SOON));
        assert!(one.stand(now + SOON));
    }

    #[test]
    fn a_longer_log_goes_first_and_so_does_an_older_release() {
        let now = Instant::now();
        for (other, ahead) in [(Some(1), true), (None, false)] {
            let mut two = Candidacy::default();
            assert!(two.begin(now));
            assert!(two.agrees(now + SOON, 2, other, ahead));
            assert!(!two.stand(now + SOON));
        }
    }

    #[test]
    fn who_asks_in_vain_keeps_nobody_from_it_for_long() {
        let now = Instant::now();
        let mut two = Candidacy::default();
        let mut began = None;
        for step in 0..100 {
            let at = now + SOON * 10 * step;
            assert!(two.agrees(at, 2, Some(1), false));
            if two.begin(at) {
                two.end();
                began = began.or(Some(at));
            }
        }
        assert_eq!(began, Some(now + ELECTION));
    }
}
