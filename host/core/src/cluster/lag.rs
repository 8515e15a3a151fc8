//! Decides whether a member that lags behind the others may serve its durable data.
//!
//! Lag alone proves nothing, since every follower lags under load. A member is *stuck* once it has known of
//! newer entries for a timeout without getting any closer to them. It withdraws only if clients had a better
//! member to go to for all that time, so that a fault that all members share takes none out of service.

use crate::Millis;
use serde::{Deserialize, Serialize};

/// Installing a snapshot is one transaction that reports no progress, so it gets this many timeouts.
const INSTALL_TIMEOUTS: u64 = 6;

/// Whether a member is stuck behind the others, and what it does about it.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Lag {
    /// It is not known to be stuck.
    #[default]
    None,
    /// It is stuck, and serves on because no other member is known to be current and ready.
    Serving,
    /// It is stuck, and leaves its clients to the others.
    Withdrawn,
}

/// How much of a snapshot has arrived.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotProgress {
    /// Bytes received.
    pub bytes: u64,
    /// Whether that is all of it, so that it is being installed.
    pub is_complete: bool,
}

/// The progress of a member and its peers since the previous observation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Observation {
    /// The index that it has applied.
    pub applied: u64,
    /// The highest index that another member is known to have applied.
    pub peer_applied: u64,
    /// Whether another member has reported that it is current and ready.
    pub has_current_peer: bool,
    /// The state of an incoming snapshot, if more of it has arrived.
    pub snapshot: Option<SnapshotProgress>,
}

/// The period during which some other member has been current and ready.
#[derive(Clone, Copy, Debug)]
struct Alternative {
    since: Millis,
    confirmed_at: Millis,
}

/// Derives a member's [`Lag`] from periodic observations.
#[derive(Debug)]
pub struct LagTracker {
    timeout: Millis,
    lag: Lag,
    applied: u64,
    /// The furthest that any transfer got since `applied` rose. A transfer that keeps restarting is no progress.
    snapshot: SnapshotProgress,
    /// When the member last made progress or had nothing to apply.
    progress_at: Millis,
    /// An index that the others had applied, and when. Under load they are always ahead, so a member has
    /// caught up once it reaches a recent one.
    checkpoint: (u64, Millis),
    alternative: Option<Alternative>,
}

impl LagTracker {
    /// Creates a tracker for which `timeout` without progress means stuck. Reports of other members count for
    /// half of that.
    pub fn new(now: Millis, timeout: Millis) -> Self {
        Self {
            timeout,
            lag: Lag::None,
            applied: 0,
            snapshot: SnapshotProgress::default(),
            progress_at: now,
            checkpoint: (0, now),
            alternative: None,
        }
    }

    /// Returns the lag after `seen`. A stuck member stays so until it has caught up.
    pub fn observe(&mut self, now: Millis, seen: Observation) -> Lag {
        self.track_progress(now, seen);
        self.track_alternative(now, seen.has_current_peer);
        let timeouts = if self.snapshot.is_complete { INSTALL_TIMEOUTS } else { 1 };
        let is_stuck = now.since(self.progress_at).0 >= self.timeout.0.saturating_mul(timeouts);
        let has_caught_up = self.reach_checkpoint(now, seen.peer_applied);
        self.lag = match self.alternative {
            _ if has_caught_up => Lag::None,
            // After a partition, the member gets a full timeout to catch up.
            Some(alternative) if is_stuck && now.since(alternative.since) >= self.timeout => Lag::Withdrawn,
            Some(_) if self.lag == Lag::Withdrawn => Lag::Withdrawn,
            _ if is_stuck || self.lag != Lag::None => Lag::Serving,
            _ => Lag::None,
        };
        self.lag
    }

    fn track_progress(&mut self, now: Millis, seen: Observation) {
        if let Some(snapshot) = seen.snapshot.filter(|snapshot| snapshot.bytes > self.snapshot.bytes) {
            (self.snapshot, self.progress_at) = (snapshot, now);
        }
        if seen.applied > self.applied || self.applied >= seen.peer_applied {
            self.applied = self.applied.max(seen.applied);
            (self.snapshot, self.progress_at) = (SnapshotProgress::default(), now);
        }
    }

    fn track_alternative(&mut self, now: Millis, has_current_peer: bool) {
        let known = self.alternative.filter(|known| self.is_recent(now, known.confirmed_at));
        let confirmed = Alternative { since: known.map_or(now, |known| known.since), confirmed_at: now };
        self.alternative = if has_current_peer { Some(confirmed) } else { known };
    }

    /// Returns whether the member has caught up, and sets the next checkpoint once it has reached this one.
    fn reach_checkpoint(&mut self, now: Millis, peer_applied: u64) -> bool {
        let (index, set_at) = self.checkpoint;
        if self.applied < index {
            return false;
        }
        self.checkpoint = (peer_applied, now);
        self.applied >= peer_applied || self.is_recent(now, set_at)
    }

    fn is_recent(&self, now: Millis, then: Millis) -> bool {
        now.since(then).0 <= self.timeout.0 / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observes once a second for `seconds`, with a timeout of 10 s. Returns each change and its second.
    fn changes(seconds: u64, seen: impl Fn(u64) -> Observation) -> Vec<(u64, Lag)> {
        let mut tracker = LagTracker::new(Millis(0), Millis::from_secs(10));
        let mut lags: Vec<_> = (0..seconds)
            .map(|second| (second, tracker.observe(Millis::from_secs(second), seen(second))))
            .collect();
        lags.dedup_by_key(|(_, lag)| *lag);
        assert_eq!(lags.remove(0), (0, Lag::None));
        lags
    }

    fn at(applied: u64, peer_applied: u64) -> Observation {
        Observation { applied, peer_applied, has_current_peer: true, snapshot: None }
    }

    fn receiving(bytes: u64, is_complete: bool) -> Observation {
        Observation { snapshot: Some(SnapshotProgress { bytes, is_complete }), ..at(5, 900) }
    }

    #[test]
    fn idle_and_busy_members_are_never_stuck() {
        assert_eq!(changes(100, |_| at(5, 5)), []);
        assert_eq!(changes(100, |second| at(second, second * 1_000)), []);
        // One write after a long idle time, applied 8 s later than by the others.
        assert_eq!(changes(100, |second| at(5 + u64::from(second >= 58), 5 + u64::from(second >= 50))), []);
    }

    #[test]
    fn stuck_member_withdraws_after_the_timeout_and_returns_once_it_has_caught_up() {
        let seen = |second| at(if second < 40 { 5 } else { 6 }, if second < 20 { 5 } else { 6 });
        assert_eq!(changes(60, seen), [(29, Lag::Withdrawn), (40, Lag::None)]);
    }

    #[test]
    fn withdrawn_member_returns_when_it_is_close_although_the_others_stay_ahead() {
        // From second 30 on it applies twice as fast as the others, until it is 2 s behind them.
        let seen = |second: u64| {
            at((second.saturating_sub(30) * 20).min(second.saturating_sub(2) * 10), second * 10)
        };
        let seen = changes(100, seen);
        assert!(matches!(seen[..], [(10, Lag::Withdrawn), (54..=62, Lag::None)]), "{seen:?}");
    }

    #[test]
    fn stuck_member_serves_on_while_no_other_is_current() {
        let alone = Observation { has_current_peer: false, ..at(5, 6) };
        assert_eq!(changes(100, |_| alone), [(10, Lag::Serving)]);
        let seen = |second| if (20..40).contains(&second) { alone } else { at(5, 6) };
        assert_eq!(changes(100, seen), [(10, Lag::Withdrawn), (25, Lag::Serving), (50, Lag::Withdrawn)]);
    }

    #[test]
    fn election_does_not_bring_a_withdrawn_member_back() {
        let seen = |second| Observation { has_current_peer: !(20..23).contains(&second), ..at(5, 6) };
        assert_eq!(changes(100, seen), [(10, Lag::Withdrawn)]);
    }

    #[test]
    fn member_that_catches_up_after_a_partition_never_withdraws() {
        let seen = |second| match second {
            0 | 60..=62 => at(5, 6),
            1..60 => Observation { has_current_peer: false, ..at(5, 6) },
            _ => at(900, 900),
        };
        assert_eq!(changes(100, seen), [(10, Lag::Serving), (63, Lag::None)]);
    }

    #[test]
    fn snapshot_is_progress_unless_it_restarts_or_is_never_installed() {
        let transfer = |second: u64| receiving(second.min(100), second >= 100);
        assert_eq!(changes(200, |second| if second < 150 { transfer(second) } else { at(900, 900) }), []);
        assert_eq!(changes(200, transfer), [(160, Lag::Withdrawn)]);
        assert_eq!(changes(200, |second| receiving(second % 4, false)), [(13, Lag::Withdrawn)]);
    }
}
