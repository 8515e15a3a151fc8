//! Breaks ties between members that time out together.
//!
//! Competing candidates waste both elections: the first winner rejects the second candidate, then loses its
//! voters to it. So a member that grants a pre-vote holds back for one election, and of two concurrent
//! pre-votes the higher id proceeds.

use crate::types::NodeId;
use std::time::Duration;
use tokio::time::Instant;

/// Time for the candidate and then the voters to persist a vote.
const ELECTION: Duration = Duration::from_millis(250);

/// This member's state for the next election.
#[derive(Debug, Default)]
pub(crate) struct Candidacy {
    canvasses: bool,
    stood: Option<Instant>,
    /// When it last granted a vote or pre-vote.
    agreed: Option<Instant>,
}

impl Candidacy {
    /// Starts a pre-vote. Returns false while yielding to another candidate.
    pub(crate) fn begin(&mut self, now: Instant) -> bool {
        self.canvasses = !self.yields(now);
        self.canvasses
    }

    pub(crate) fn end(&mut self) {
        self.canvasses = false;
    }

    /// Returns whether to campaign after winning the pre-vote, and records it.
    pub(crate) fn stand(&mut self, now: Instant) -> bool {
        let stands = !self.yields(now);
        if stands {
            self.stood = Some(now);
        }
        stands
    }

    /// Decides on the pre-vote of `other`, whose log is longer if `ahead`. Older releases send no id and take
    /// priority.
    pub(crate) fn agrees(&mut self, now: Instant, own: NodeId, other: Option<NodeId>, ahead: bool) -> bool {
        let stands = is_within(self.stood, now, ELECTION);
        let first = self.canvasses && !ahead && other.is_some_and(|other| other < own);
        let agrees = !stands && !first;
        if agrees {
            self.agree(now);
        }
        agrees
    }

    pub(crate) fn agree(&mut self, now: Instant) {
        // A member that keeps asking but never wins must not starve this one.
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
        // Its election continues.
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
