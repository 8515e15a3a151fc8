//! Decides whether a member is fit to serve.
//!
//! Readiness, both client protocols, pushes, the ownership of checks and heartbeats, and the status all
//! follow from one [`Fitness`]. A member with a [`Defect`] *withdraws*: it leaves its clients and checks to
//! the others. It does so only while a better member is known, so that a fault that all members share takes
//! none out of service. The exceptions are members that have nothing to serve: those without data, and those
//! whose identity is rejected.
//!
//! These are all the conditions of a member. Code, comments and messages use each word in this sense only:
//!
//! | a member is | if | see |
//! |---|---|---|
//! | fit | it has no defect, and has a quorum | [`Fitness::is_fit`] |
//! | isolated | it has no defect, and no quorum | [`Fitness::as_str`] |
//! | unfit | it is starting, stale, refused, removed, missing a key or damaged | [`Defect`] |
//! | withdrawn | it is unfit, and leaves its clients and checks to the others | [`Fitness::is_withdrawn`] |
//! | ready | load balancers should send it clients | [`Fitness::is_ready`] |
//! | current | it has caught up since its start, and is not withdrawn | [`Fitness::is_current`] |
//! | fresh | it is current, has a quorum and is not stale | [`Fitness::is_fresh`] |
//! | behind | it is not fresh | `Freshness` |
//! | disconnected | it is ready, but has no quorum and no connections to a majority | `Freshness` |

mod freshness;

pub(crate) use freshness::{ELECTION_GRACE, Freshness};

use super::lag::{Backlog, Lag, STALE_AFTER};
use crate::Millis;
use serde::{Deserialize, Serialize};

/// Age of the oldest missing entry below which a stale member has caught up. Under load it is never zero.
const CAUGHT_UP_WITHIN: Millis = Millis::from_secs(5);
/// The time for which the report of a better member counts.
/// It outlasts an election, during which no member is fit.
const BETTER_PEER_TTL: Millis = Millis::from_secs(5);
/// Time that a member has to catch up after it first hears of a better one, as when a partition ends.
const CATCH_UP_GRACE: Millis = Millis::from_secs(3);
/// Time without a quorum after which a restarted member stops waiting for one, and is isolated.
const START_PATIENCE: Millis = Millis::from_secs(15);

/// Why a member is unfit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    /// It has no durable data yet, has not caught up since its start, or reloads after a long suspension.
    Starting,
    /// It has been missing a committed entry, or a leader that others have, for [`STALE_AFTER`].
    Stale,
    /// The others reject its data directory, its secret or its Raft group, or it has yielded to another node.
    Refused,
    /// It was removed from the Raft group.
    Removed,
    /// It lacks an encryption key that a stored secret needs and another member has.
    MissingKey,
    /// Its data file is corrupt, or its store has failed.
    Damaged,
}

/// Whether a member is fit, and what it serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fitness {
    /// Why it is unfit, if it is.
    pub defect: Option<Defect>,
    /// Whether it takes no clients and owns no checks. Only an unfit member withdraws.
    pub is_withdrawn: bool,
    /// Whether it is in contact with a leader that has a quorum.
    pub has_quorum: bool,
    /// Whether its durable data has been up to date since its start.
    pub has_caught_up: bool,
    /// Whether it serves without connections to a majority. A quorum that is lost to overload is not that.
    pub is_disconnected: bool,
}

impl Default for Fitness {
    fn default() -> Self {
        Self::FIT
    }
}

impl Fitness {
    /// A member that is fit.
    pub const FIT: Self = Self {
        defect: None,
        is_withdrawn: false,
        has_quorum: true,
        has_caught_up: true,
        is_disconnected: false,
    };
    /// A member that has just started.
    pub const STARTING: Self =
        Self { defect: Some(Defect::Starting), has_quorum: false, has_caught_up: false, ..Self::FIT };

    /// Returns whether the member has no defect and a quorum.
    pub fn is_fit(self) -> bool {
        self == Self::FIT
    }

    /// Returns whether load balancers should send it clients.
    pub const fn is_ready(self) -> bool {
        !self.is_withdrawn && !matches!(self.defect, Some(Defect::Starting | Defect::Damaged))
    }

    /// Returns whether it may report that something does not exist.
    pub const fn is_current(self) -> bool {
        self.has_caught_up && !self.is_withdrawn
    }

    /// Returns whether nothing suggests that it misses durable writes now.
    pub const fn is_fresh(self) -> bool {
        self.is_current() && self.has_quorum && !matches!(self.defect, Some(Defect::Stale))
    }

    /// Returns whether it may return or push the list of a service.
    pub const fn serves_list(self, needs_no_durable_data: bool) -> bool {
        !self.is_withdrawn && (self.has_caught_up || needs_no_durable_data)
    }

    /// Returns whether it is stale, and what it does about it.
    pub const fn lag(self) -> Lag {
        match (self.defect, self.is_withdrawn) {
            (Some(Defect::Stale), true) => Lag::Withdrawn,
            (Some(Defect::Stale), false) => Lag::Serving,
            _ => Lag::None,
        }
    }

    /// Returns what it tells a node that it rejects.
    pub fn quorum_history(self) -> QuorumHistory {
        match (self.is_fit(), self.is_current()) {
            (true, _) => QuorumHistory::Fit,
            (false, true) => QuorumHistory::Proven,
            (false, false) => QuorumHistory::Unproven,
        }
    }

    /// Returns the name in the status and the log.
    pub const fn as_str(self) -> &'static str {
        match self.defect {
            None if self.has_quorum => "fit",
            None => "isolated",
            Some(Defect::Starting) => "starting",
            Some(Defect::Stale) => "stale",
            Some(Defect::Refused) => "refused",
            Some(Defect::Removed) => "removed",
            Some(Defect::MissingKey) => "missing-key",
            Some(Defect::Damaged) => "damaged",
        }
    }
}

/// A member's confidence in its secret and its Raft group.
/// Two members that differ in either reject each other; this tells which of them must withdraw.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum QuorumHistory {
    /// It has had no quorum since its start.
    Unproven,
    /// It has had a quorum since its start, and serves.
    Proven,
    /// It is fit. Assumed of releases that do not say, since they never withdraw for a rejection.
    #[default]
    Fit,
}

/// The state of a member's durable data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataState {
    /// It has not received its group's data yet.
    Missing,
    /// Its data is corrupt, or its store has failed.
    Damaged,
    /// Another member rejects its data directory as outdated or as a copy.
    Refused,
    /// Another member rejects it because it was removed.
    Removed,
    /// Its data is complete as of an earlier run.
    Loaded,
    /// Its data has been up to date since its start.
    CaughtUp,
}

/// A member's knowledge of itself and the others.
#[derive(Clone, Debug)]
pub struct Observation {
    /// The state of its durable data.
    pub data: DataState,
    /// Whether it is in contact with a leader that has a quorum.
    pub has_quorum: bool,
    /// Whether it has connections to a majority of the voters, counting itself.
    pub reaches_majority: bool,
    /// Whether it is loading the ephemeral instances from a member that ran while it was suspended.
    pub is_reloading: bool,
    /// Whether it is the only voter of its group, as after running standalone or after a restore.
    pub is_sole_voter: bool,
    /// Whether it started its group without data. A restored or recovered member did not.
    pub is_founder: bool,
    /// The node that it has yielded to; see [`sole_voter`](super::sole_voter).
    pub yielded_to: Option<String>,
    /// The log index that it has applied.
    pub applied: u64,
    /// The highest index that another member is known to have applied.
    pub committed: u64,
    /// Whether another member has reported that it is fit since the previous observation.
    pub heard_fit_peer: bool,
    /// The highest index that a ready member has reported since the previous observation; 0 if none has.
    pub served_by_peer: u64,
    /// Whether it lacks a key that a stored secret needs and another member has.
    pub lacks_key: bool,
    /// Whether it is set up as a member of a cluster, even if its lookup lists no other.
    pub is_clustered: bool,
    /// The number of listed members, including itself.
    pub members: usize,
    /// The listed members that reject its handshake, because of their secret or their Raft group.
    /// For a sole voter, `yielded_to` accounts for those of another group instead.
    pub rejected_by: Vec<QuorumHistory>,
}

impl Observation {
    /// Returns whether the members that reject this one are the cluster, rather than the outsiders.
    fn is_outsider(&self, was_outsider: bool) -> bool {
        let count = |least: QuorumHistory| self.rejected_by.iter().filter(|peer| **peer >= least).count();
        if self.is_sole_voter && self.is_founder {
            // A former standalone node. It withdraws until its restart, since the others may fall silent only
            // because they are being restarted. That is not stored: such a rejection is not authenticated.
            return was_outsider || count(QuorumHistory::Proven) > 0;
        }
        match self.data {
            _ if self.has_quorum && !self.is_sole_voter => false,
            // The others may elect a leader or lose a member. That must not put it back in service.
            _ if was_outsider => count(QuorumHistory::Proven) > 0,
            // A quorum has accepted it, or an operator has chosen its data, so it yields only to a quorum.
            data if data == DataState::CaughtUp || self.is_sole_voter => {
                count(QuorumHistory::Fit) * 2 > self.members
            }
            _ => count(QuorumHistory::Proven) > 0,
        }
    }
}

/// Tracks since when a condition has held without interruption.
#[derive(Debug, Default)]
struct Streak(Option<Millis>);

impl Streak {
    /// Returns for how long the condition has held; zero if it does not.
    fn observe(&mut self, now: Millis, holds: bool) -> Millis {
        self.0 = holds.then(|| self.0.unwrap_or(now));
        self.0.map_or(Millis(0), |since| now.since(since))
    }
}

/// Derives a member's [`Fitness`] from periodic observations.
#[derive(Debug, Default)]
pub struct FitnessTracker {
    backlog: Backlog,
    is_stale: bool,
    is_outsider: bool,
    better_peer_heard_at: Option<Millis>,
    with_better_peer: Streak,
    /// The member has no leader, and a better member is known.
    left_out: Streak,
    /// The member has no leader, and no better member is known.
    alone: Streak,
}

impl FitnessTracker {
    /// Returns the fitness after `seen`. `now` is monotonic.
    pub fn observe(&mut self, now: Millis, seen: &Observation) -> Fitness {
        let Observation { data, has_quorum, .. } = *seen;
        // Even without a quorum, a member that serves newer data is better: clients must not go back in time.
        let heard_better_peer = seen.heard_fit_peer || seen.served_by_peer > seen.applied;
        self.better_peer_heard_at = heard_better_peer.then_some(now).or(self.better_peer_heard_at);
        let has_better_peer = self.better_peer_heard_at.is_some_and(|at| now.since(at) <= BETTER_PEER_TTL);
        let had_time_to_catch_up = self.with_better_peer.observe(now, has_better_peer) >= CATCH_UP_GRACE;
        let has_stopped_waiting = self.alone.observe(now, !has_quorum && !has_better_peer) >= START_PATIENCE;
        let behind_for = self.backlog.observe(now, seen.applied, seen.committed);
        let behind_for = behind_for.max(self.left_out.observe(now, !has_quorum && has_better_peer));
        self.is_stale = behind_for >= if self.is_stale { CAUGHT_UP_WITHIN } else { STALE_AFTER };
        self.is_outsider = seen.is_outsider(self.is_outsider);
        let unfit = match data {
            DataState::Damaged => Some((Defect::Damaged, has_better_peer)),
            DataState::Refused => Some((Defect::Refused, true)),
            DataState::Removed => Some((Defect::Removed, true)),
            _ if self.is_outsider || seen.yielded_to.is_some() => Some((Defect::Refused, true)),
            DataState::Missing => Some((Defect::Starting, seen.is_clustered)),
            _ if seen.is_reloading => Some((Defect::Starting, true)),
            _ if self.is_stale => Some((Defect::Stale, had_time_to_catch_up)),
            DataState::Loaded if !has_stopped_waiting => Some((Defect::Starting, had_time_to_catch_up)),
            _ if seen.lacks_key => Some((Defect::MissingKey, has_better_peer)),
            DataState::Loaded | DataState::CaughtUp => None,
        };
        let fitness = Fitness {
            defect: unfit.map(|(defect, _)| defect),
            is_withdrawn: unfit.is_some_and(|(_, withdraws)| withdraws),
            has_quorum,
            has_caught_up: data == DataState::CaughtUp,
            is_disconnected: false,
        };
        Fitness { is_disconnected: fitness.is_ready() && !has_quorum && !seen.reaches_majority, ..fitness }
    }
}

#[cfg(test)]
mod tests;
