//! Keeps the `lastRefTime` of all members close together after one of them has run ahead of the date.
//!
//! SDKs drop a list that is older than their own, so a member cannot take back a time that it has served.
//! The others therefore follow the member that is ahead, and all lose that lead together.

use super::pushes::CLOCK_TOLERANCE;
use crate::base::time::Millis;
use crate::cluster::date;

/// The largest lag for which the repeated push of [`CLOCK_TOLERANCE`] suffices. The rest of that time is a
/// margin, because a list time that is ahead of the date advances more slowly.
const MAX_REPAIRED_LAG: Millis = Millis(CLOCK_TOLERANCE.0 / 2);

/// A lower bound on a node's list time, represented by its value at uptime zero.
///
/// It advances at three quarters of real time, so the date catches up with it. No list time advances more
/// slowly, so members that follow each other gain no further lead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListTimeFloor(pub u64);

impl ListTimeFloor {
    /// Returns the floor that is `time` at `uptime`.
    pub const fn through(uptime: Millis, time: Millis) -> Self {
        Self(time.0.saturating_sub(slowed(uptime)))
    }

    /// Returns the lower bound at `uptime`.
    pub const fn at(self, uptime: Millis) -> Millis {
        Millis(self.0.saturating_add(slowed(uptime)))
    }
}

const fn slowed(uptime: Millis) -> u64 {
    uptime.0 - uptime.0 / 4
}

/// The action that a node takes when its list time is behind that of another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CatchUp {
    /// It takes that time as its floor.
    Follow,
    /// It also pushes all lists again, because subscribers that came from that member may have dropped them.
    FollowAndPush,
}

impl CatchUp {
    /// Returns what a node with the list time `own` must do, unless it is as close to `other` as clocks that
    /// agree are.
    pub fn between(own: Millis, other: Millis) -> Option<Self> {
        let lag = other.since(own);
        let catch_up = if lag > MAX_REPAIRED_LAG { Self::FollowAndPush } else { Self::Follow };
        (lag > date::TOLERANCE).then_some(catch_up)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_lag_causes_pushes() {
        let own = Millis::from_secs(100);
        let found = [0, 102, 103, 105, 106].map(|other| CatchUp::between(own, Millis::from_secs(other)));
        let follow = Some(CatchUp::Follow);
        assert_eq!(found, [None, None, follow, follow, Some(CatchUp::FollowAndPush)]);
    }

    #[test]
    fn members_that_follow_each_other_lose_their_lead() {
        let date = |uptime: Millis| Millis(1_700_000_000_000) + uptime;
        let start = Millis(0);
        let mut floors = [ListTimeFloor::default(); 2];
        floors[0] = ListTimeFloor::through(start, date(start) + Millis::from_secs(60));
        for uptime in (1..=240).map(Millis::from_secs) {
            let latest = floors[0].max(floors[1]).at(uptime);
            assert_eq!(latest.since(date(uptime)), Millis(60_000 - uptime.0 / 4));
            floors = [ListTimeFloor::through(uptime, latest); 2];
        }
    }
}
