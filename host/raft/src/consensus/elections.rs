//! Who asks for votes, when, and how an office is handed over.
//!
//! Left to itself, openraft has every follower that hears nothing for a while ask for votes in a new term. One that is
//! behind a slow line, was cut off, or stood still with its own disk then takes the office from a leader that all
//! others hear. So its timer is off, and this module decides:
//!
//! - The leader gives a sign of life every [`SIGN_EVERY`], beside Raft, whose task waits whenever the disk does.
//! - Who hears nothing for [`LOYALTY`] asks the other voters whether they hear nothing either, and would vote for its
//!   log. Only with a majority it stands for election. (Raft calls that a pre-vote.) Of two that ask at the same time one
//!   goes first: see [`candidacy`](crate::consensus::tie_break).
//! - A leader that goes, or that has no room on its disk, asks the member with the longest log to stand at once.
//!
//! Members of releases before this one know none of it. While there are any in the group, the others have their
//! patience, and count them as agreeing.

use crate::consensus::member_state::{Conduct, Word, deserted};
use crate::consensus::network::{Answer, Ask, Network};
use crate::consensus::proposer::Turn;
use crate::membership::identity::Identity;
use crate::schema::records::LogIdRecord;
use crate::storage::log_store::LogStore;
use crate::types::{LogId, Metrics, NodeId, Raft};
use muster_core::persist::LEVEL;
use openraft::ServerState;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

pub(crate) const SIGN_EVERY: Duration = Duration::from_millis(100);
/// Writes stall this long when the leader is killed, but a leader on a busy machine must not be deposed.
pub(crate) const LOYALTY: Duration = Duration::from_millis(600);
const FORMER_LOYALTY: Duration = Duration::from_millis(2_000);
/// Maximum random addition to the timeout, to avoid split votes.
const SPREAD: Duration = Duration::from_millis(150);
/// A leader stops sending heartbeats once a log write takes this long.
const STALL_MOST: Duration = Duration::from_secs(3);
/// A member that is low on disk space campaigns only as a last resort.
const LAST_RESORT: Duration = Duration::from_secs(3);
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// A tick this late means that the process was paused, so missed heartbeats prove nothing.
const PAUSED: Duration = Duration::from_millis(150);
/// Minimum time between pre-votes. Peers may have heard the leader slightly later.
const ASK_EVERY: Duration = Duration::from_millis(40);
const ANSWER_MOST: Duration = Duration::from_millis(200);
/// Covers the election timeout and a few elections.
const HAND_OVER_MOST: Duration = Duration::from_millis(1_500);
const SIGNS_MOST: usize = 256;

/// Drives the elections of one Raft instance.
#[derive(Clone)]
pub(crate) struct Elections {
    pub(crate) raft: Raft,
    pub(crate) metrics: watch::Receiver<Metrics>,
    pub(crate) network: Network,
    pub(crate) identity: Arc<Identity>,
    pub(crate) conduct: Arc<Conduct>,
    pub(crate) log: LogStore,
    /// Held while an entry is being written.
    pub(crate) turn: Turn,
}

impl Elections {
    /// Runs until aborted.
    pub(crate) async fn run(self) {
        // The previous task may have been aborted during a pre-vote.
        self.conduct.candidacy().end();
        let mut signs = JoinSet::new();
        let (mut told, mut looked) = (None::<Instant>, Instant::now());
        let mut patience = self.patience();
        let mut rest = Instant::now();
        loop {
            sleep(LOOK_EVERY).await;
            let now = Instant::now();
            if now - std::mem::replace(&mut looked, now) > PAUSED {
                self.conduct.hears_leader();
            }
            let (state, voters, term) = self.outlook();
            if state == ServerState::Leader {
                if told.is_none_or(|at| now - at >= SIGN_EVERY) && self.may_lead() {
                    told = Some(now);
                    self.give_signs(&mut signs, term);
                }
                continue;
            }
            let silence = self.conduct.silence();
            if silence < SIGN_EVERY {
                // Members may have been upgraded since it was chosen.
                patience = self.patience();
            }
            let alone = voters.iter().all(|voters| voters.iter().eq([&self.identity.node()]));
            let silent = alone || silence >= patience;
            if !self.is_voter(&voters) || !silent || now < rest || !self.conduct.takes_part() {
                continue;
            }
            let stands = alone || self.is_wanted(&voters).await;
            if stands {
                tracing::info!(term, "no leader; starting an election");
                // Fails only if Raft has stopped, which ends this task too.
                let _ = self.raft.trigger().elect().await;
            }
            let least = if stands { SPREAD } else { ASK_EVERY };
            rest = Instant::now() + rand::random_range(least..least * 2);
            patience = self.patience();
        }
    }

    fn outlook(&self) -> (ServerState, Vec<BTreeSet<NodeId>>, u64) {
        let metrics = self.metrics.borrow();
        let voters = metrics.membership_config.membership().get_joint_config().clone();
        (metrics.state, voters, metrics.current_term)
    }

    fn is_voter(&self, voters: &[BTreeSet<NodeId>]) -> bool {
        voters.iter().any(|voters| voters.contains(&self.identity.node()))
    }

    fn patience(&self) -> Duration {
        let (_, voters, _) = self.outlook();
        let all_know = voters.iter().flatten().all(|id| self.speaks(*id));
        let loyalty = match (all_know, self.conduct.is_short_of_room()) {
            (false, _) => FORMER_LOYALTY + LOYALTY,
            (true, true) => LAST_RESORT,
            (true, false) => LOYALTY,
        };
        loyalty + rand::random_range(Duration::from_millis(10)..SPREAD)
    }

    fn speaks(&self, id: NodeId) -> bool {
        id == self.identity.node() || self.identity.knows(id)
    }

    /// Returns whether this leader should keep its leadership.
    fn may_lead(&self) -> bool {
        let stalled = self.log.writing_for().is_some_and(|since| since > STALL_MOST);
        !stalled && !deserted(&self.metrics.borrow())
    }

    fn give_signs(&self, signs: &mut JoinSet<()>, term: u64) {
        while signs.try_join_next().is_some() {}
        let members: Vec<NodeId> = {
            let metrics = self.metrics.borrow();
            metrics.membership_config.membership().nodes().map(|(id, _)| *id).collect()
        };
        for id in members.into_iter().filter(|id| *id != self.identity.node() && self.speaks(*id)) {
            if signs.len() >= SIGNS_MOST {
                return;
            }
            let (network, conduct) = (self.network.clone(), self.conduct.clone());
            signs.spawn(async move {
                if let Ok(Answer::Sign(word)) = network.ask(id, Ask::Sign { term }, LOYALTY).await {
                    conduct.heard_of(id, word);
                }
            });
        }
    }

    /// Returns whether this member wins a pre-vote and no other is about to campaign.
    async fn is_wanted(&self, voters: &[BTreeSet<NodeId>]) -> bool {
        if !self.conduct.candidacy().begin(Instant::now()) {
            return false;
        }
        let wins = self.would_win(voters).await;
        let mut candidacy = self.conduct.candidacy();
        candidacy.end();
        wins && candidacy.stand(Instant::now())
    }

    async fn would_win(&self, voters: &[BTreeSet<NodeId>]) -> bool {
        let last = self.raft.data_metrics().borrow().last_log.map(LogIdRecord::from);
        let by = Some(self.identity.node());
        let mut asked = JoinSet::new();
        let others: BTreeSet<NodeId> = voters.iter().flatten().copied().collect();
        for id in others.into_iter().filter(|id| *id != self.identity.node()) {
            let (network, speaks) = (self.network.clone(), self.speaks(id));
            asked.spawn(async move {
                let agrees = !speaks
                    || matches!(
                        network.ask(id, Ask::Canvass { last, by }, ANSWER_MOST).await,
                        Ok(Answer::Canvass(true))
                    );
                agrees.then_some(id)
            });
        }
        let mut agree = BTreeSet::from([self.identity.node()]);
        while let Some(answer) = asked.join_next().await {
            agree.extend(answer.ok().flatten());
            if is_majority(voters, &agree) {
                return true;
            }
        }
        false
    }

    pub(crate) fn would_vote_for(&self, last: Option<LogIdRecord>, by: Option<NodeId>) -> bool {
        let led = {
            let metrics = self.metrics.borrow();
            metrics.state == ServerState::Leader && !deserted(&metrics)
        };
        let own = self.raft.data_metrics().borrow().last_log;
        let last = last.map(LogId::from);
        !led && self.conduct.silence() >= LOYALTY
            && last >= own
            && self.conduct.candidacy().agrees(Instant::now(), self.identity.node(), by, last > own)
    }

    pub(crate) fn heard_sign(&self, term: u64) -> Word {
        let (known, applied) = {
            let metrics = self.metrics.borrow();
            (metrics.current_term, metrics.last_applied.map(|id| id.index))
        };
        if term >= known {
            self.conduct.hears_leader();
        }
        Word {
            short: self.conduct.is_short_of_room(),
            applied,
            level: LEVEL,
            spare: Some(self.conduct.spare()),
        }
    }

    /// Returns whether this member leads other voters and has a quorum.
    pub(crate) fn has_heirs(&self) -> bool {
        let metrics = self.metrics.borrow();
        let others = metrics.membership_config.membership().voter_ids().any(|id| id != metrics.id);
        metrics.state == ServerState::Leader && others && !deserted(&metrics)
    }

    /// Transfers leadership. Returns whether this member is no longer the leader.
    pub(crate) async fn hand_over(&self) -> bool {
        let deadline = Instant::now() + HAND_OVER_MOST;
        // Stop new entries so that the target catches up, and heartbeats so that the others may vote.
        self.conduct.leaves(true);
        self.raft.runtime_config().heartbeat(false);
        // Finish the write in flight. Members with an entry that the target lacks would not vote for it, and
        // its outcome would never be reported.
        let _ = timeout_at(deadline, self.turn.lock()).await;
        // Query Raft directly: its metrics lag.
        let last = self.raft.with_raft_state(|state| state.committed.map(|id| id.index)).await;
        let last = last.ok().flatten();
        let (mut next, mut signs) = (None, JoinSet::new());
        while Instant::now() < deadline {
            let (term, leads, another, heir) = {
                let metrics = self.metrics.borrow();
                let leads = metrics.state == ServerState::Leader;
                let another = metrics.current_leader.filter(|leader| *leader != metrics.id);
                (metrics.current_term, leads, another, heir(&metrics, last, &self.conduct))
            };
            if !leads && another.is_some() {
                break;
            }
            next = next.or(heir.filter(|id| self.speaks(*id)));
            let Some(next) = next else {
                sleep(LOOK_EVERY / 4).await;
                continue;
            };
            // If more votes are needed, this takes an election timeout. Keep other members from campaigning
            // meanwhile.
            self.give_signs(&mut signs, term);
            // A premature campaign is rejected and retried.
            let _ = self.network.ask(next, Ask::Stand, ANSWER_MOST).await;
            let mut metrics = self.metrics.clone();
            let elected = metrics.wait_for(|metrics| {
                metrics.state != ServerState::Leader
                    && metrics.current_leader.is_some_and(|leader| leader != metrics.id)
            });
            // On timeout, ask again.
            let _ = tokio::time::timeout(ANSWER_MOST / 2, elected).await;
        }
        self.raft.runtime_config().heartbeat(true);
        self.conduct.leaves(false);
        self.metrics.borrow().state != ServerState::Leader
    }
}

/// Returns a voter that has replicated up to `last` and has disk space.
fn heir(metrics: &Metrics, last: Option<u64>, conduct: &Conduct) -> Option<NodeId> {
    let voters: BTreeSet<NodeId> = metrics.membership_config.membership().voter_ids().collect();
    let matched = metrics.replication.iter().flatten();
    let fit = matched.filter(|(id, matched)| {
        **id != metrics.id
            && voters.contains(id)
            && matched.map(|matched| matched.index) >= last
            && !conduct.word_of(**id).is_some_and(|word| word.short)
    });
    fit.map(|(id, _)| *id).next()
}

/// Requires a majority of each voter set; there are two during joint consensus.
pub(crate) fn is_majority(voters: &[BTreeSet<NodeId>], agree: &BTreeSet<NodeId>) -> bool {
    voters.iter().all(|voters| voters.intersection(agree).count() > voters.len() / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_is_one_of_each_set_of_voters() {
        let set = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
        assert!(is_majority(&[set(&[1, 2, 3])], &set(&[1, 3])));
        assert!(!is_majority(&[set(&[1, 2, 3, 4])], &set(&[1, 3])));
        assert!(!is_majority(&[set(&[1, 2, 3]), set(&[2, 3, 4])], &set(&[1, 2])));
        assert!(is_majority(&[set(&[1, 2, 3]), set(&[2, 3, 4])], &set(&[2, 3])));
    }
}
