//! Selects the date from this machine's clock and those of the other members.
//!
//! A clock is represented by its *offset*: the date that it shows minus this node's uptime.
//! The offset of a correct clock is constant, so a reading stays valid until that clock is set.

use super::owner::NodeId;
use crate::base::time::Millis;
use std::collections::BTreeMap;

/// Clocks that differ by no more than this agree. A larger change of the date is a jump.
pub const TOLERANCE: Millis = Millis::from_secs(2);
/// The time for which the reading of a silent member counts.
const READING_TTL: Millis = Millis::from_secs(60);
/// Time without a jump after which data may be deleted by its age.
const DELETION_DELAY: Millis = Millis::from_secs(3_600);
/// Time after which the gradual date follows a forward jump that no other member confirms.
const CATCH_UP_DELAY: Millis = Millis::from_secs(60);
/// The gradual date otherwise runs faster or slower by at most this fraction, so it always advances.
const SLEW_DIVISOR: u64 = 4;

/// The vote of the members' clocks on the date. All times are uptimes.
#[derive(Debug)]
pub struct DateVote {
    /// The offset of each other member's clock, and when it was read.
    members: BTreeMap<NodeId, (i64, Millis)>,
    offset: i64,
    gradual_offset: i64,
    /// `offset` if a majority of the clocks agree with it; otherwise that of the earliest clock.
    earliest_offset: i64,
    /// When the date last jumped, or zero.
    jumped_at: Millis,
    counted_at: Millis,
}

/// Returns whether two offsets are within [`TOLERANCE`].
pub const fn agree(one: i64, other: i64) -> bool {
    one.abs_diff(other) <= TOLERANCE.0
}

impl DateVote {
    /// Starts with the offset of this machine's clock.
    pub const fn new(offset: i64) -> Self {
        Self {
            members: BTreeMap::new(),
            offset,
            gradual_offset: offset,
            earliest_offset: offset,
            jumped_at: Millis(0),
            counted_at: Millis(0),
        }
    }

    /// Records the offset of another member's clock.
    pub fn record(&mut self, now: Millis, member: NodeId, offset: i64) {
        self.members.insert(member, (offset, now));
    }

    /// Selects the clock that most others agree with. In a tie, one that has not jumped wins, and then this
    /// machine's, whose offset is `own`.
    ///
    /// Until the gradual date `is_published`, it may be set back too.
    pub fn count(&mut self, now: Millis, own: i64, is_published: bool) {
        self.members.retain(|_, (_, read_at)| now.since(*read_at) < READING_TTL);
        let clocks = || self.members.values().map(|(offset, _)| *offset).chain([own]);
        let votes = |offset: i64| clocks().filter(|other| agree(offset, *other)).count();
        let rank = |offset: &i64| (votes(*offset), agree(*offset, self.offset), *offset == own);
        let offset = clocks().max_by_key(rank).unwrap_or(own);
        let has_majority = 2 * votes(offset) > clocks().count();
        let is_confirmed = has_majority && !self.members.is_empty();
        self.earliest_offset = if has_majority { offset } else { clocks().fold(own, i64::min) };
        if !agree(offset, self.offset) {
            self.jumped_at = now;
        }
        self.offset = offset;

        let drift = offset.saturating_sub(self.gradual_offset);
        let may_step =
            if drift > 0 { is_confirmed || self.steady_time(now) >= CATCH_UP_DELAY } else { !is_published };
        let max_slew = (now.since(self.counted_at).0 / SLEW_DIVISOR).cast_signed();
        self.gradual_offset += if may_step { drift } else { drift.clamp(-max_slew, max_slew) };
        self.counted_at = now;
    }

    /// Returns the offset of the selected clock.
    pub const fn offset(&self) -> i64 {
        self.offset
    }

    /// Returns the offset of a date that always advances, and that a brief error of one clock hardly moves.
    pub const fn gradual_offset(&self) -> i64 {
        self.gradual_offset
    }

    /// Returns the time since the date last jumped, or since the start.
    pub const fn steady_time(&self, now: Millis) -> Millis {
        now.since(self.jumped_at)
    }

    /// Returns a date by which data may be deleted, or `None` soon after a start or a jump.
    pub fn deletion_date(&self, now: Millis) -> Option<Millis> {
        (self.steady_time(now) >= DELETION_DELAY).then(|| now.shifted(self.earliest_offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RIGHT: i64 = 1_700_000_000_000;
    const YEAR: i64 = 365 * 86_400_000;

    /// Counts the vote once a second, and returns the uptime afterwards.
    fn run(vote: &mut DateVote, seconds: u64, own: i64, others: &[i64]) -> Millis {
        for _ in 0..seconds {
            let now = vote.counted_at + Millis::from_secs(1);
            for (id, offset) in (1..).zip(others) {
                vote.record(now, NodeId(id), *offset);
            }
            let before = vote.counted_at.shifted(vote.gradual_offset);
            vote.count(now, own, true);
            assert!(now.shifted(vote.gradual_offset) > before, "the gradual date advances");
        }
        vote.counted_at
    }

    #[test]
    fn a_lone_clock_is_followed_at_once_in_both_directions() {
        let mut vote = DateVote::new(RIGHT);
        for offset in [RIGHT + YEAR, RIGHT, RIGHT - YEAR, RIGHT] {
            run(&mut vote, 5, offset, &[]);
            assert_eq!(vote.offset(), offset);
            assert!(agree(vote.gradual_offset(), RIGHT));
        }
        run(&mut vote, 61, RIGHT + YEAR, &[]);
        assert_eq!(vote.gradual_offset(), RIGHT + YEAR);
    }

    #[test]
    fn one_wrong_clock_changes_nothing_in_a_cluster() {
        for wrong in [RIGHT + YEAR, RIGHT - YEAR] {
            for (own, others) in [(wrong, [RIGHT, RIGHT]), (RIGHT, [wrong, RIGHT])] {
                let mut vote = DateVote::new(RIGHT);
                let now = run(&mut vote, 3_600, own, &others);
                assert_eq!((vote.offset(), vote.gradual_offset()), (RIGHT, RIGHT));
                assert_eq!(vote.deletion_date(now), Some(now.shifted(RIGHT)));
            }
        }
    }

    #[test]
    fn a_member_that_starts_with_a_wrong_clock_takes_the_date_of_the_others() {
        for wrong in [RIGHT + YEAR, RIGHT - YEAR] {
            let mut vote = DateVote::new(wrong);
            vote.record(Millis(5), NodeId(1), RIGHT);
            vote.record(Millis(5), NodeId(2), RIGHT);
            vote.count(Millis(5), wrong, false);
            assert_eq!((vote.offset(), vote.gradual_offset()), (RIGHT, RIGHT));
        }
    }

    #[test]
    fn without_a_majority_the_date_stays_and_the_earliest_clock_limits_deletion() {
        let mut vote = DateVote::new(RIGHT);
        run(&mut vote, 5, RIGHT + YEAR, &[RIGHT]);
        assert_eq!(vote.offset(), RIGHT);
        let mut vote = DateVote::new(RIGHT + YEAR);
        let now = run(&mut vote, 3_600, RIGHT + YEAR, &[RIGHT]);
        assert_eq!(vote.deletion_date(now), Some(now.shifted(RIGHT)));
    }

    #[test]
    fn nothing_is_deleted_for_an_hour_after_a_start_or_a_jump_of_all_clocks() {
        let mut vote = DateVote::new(RIGHT);
        for offset in [RIGHT, RIGHT + YEAR] {
            let now = run(&mut vote, 3_599, offset, &[offset, offset]);
            assert_eq!(vote.deletion_date(now), None);
            let now = run(&mut vote, 2, offset, &[offset, offset]);
            assert_eq!(vote.deletion_date(now), Some(now.shifted(offset)));
        }
    }

    #[test]
    fn silent_members_lose_their_vote() {
        let mut vote = DateVote::new(RIGHT);
        run(&mut vote, 1, RIGHT, &[RIGHT + YEAR, RIGHT + YEAR]);
        assert_eq!(vote.offset(), RIGHT + YEAR);
        run(&mut vote, 60, RIGHT, &[]);
        assert_eq!(vote.offset(), RIGHT);
    }
}
