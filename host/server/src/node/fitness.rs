//! Observes the store and the other members, and applies the resulting [`Fitness`] to the whole node.
//!
//! The naming state, the store and `NodeStatus` all get this one value. Nothing else decides whether the
//! member is ready, takes clients, or owns checks and heartbeats.

use muster_base::clock::Clock;
use muster_base::status::{NodeStatus, ServerStatus};
use muster_base::tasks::Tasks;
use muster_cluster::{MemberLinks, MemberRoster, ServiceRecordFile};
use muster_config::ConfigService;
use muster_core::cluster::NodeId;
use muster_core::cluster::fitness::{DataState, Defect, Fitness, FitnessTracker, Observation};
use muster_core::cluster::write_failure::{ProposeErrorKind, WriteFailure};
use muster_core::naming::Naming;
use muster_raft::{IdentityRejection, JoinState, NotLoaded, ProposeError, RaftRole, RaftStatus, Store};
use muster_registry::filters::FilterBinder;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const LOAD_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Maximum wait for the active versions of plugins, after which a member serves with those that it has.
const PLUGIN_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
const NOT_CAUGHT_UP: &str = "this node has not caught up with its group yet";

/// The only writer of the node's fitness.
pub(super) struct FitnessMonitor {
    pub(super) store: Store,
    pub(super) status: Arc<NodeStatus>,
    pub(super) configs: ConfigService,
    pub(super) binder: FilterBinder,
    pub(super) roster: MemberRoster,
    pub(super) links: Option<MemberLinks>,
    pub(super) clock: Clock,
    pub(super) state: Mutex<MonitorState>,
}

#[derive(Default)]
pub(super) struct MonitorState {
    tracker: FitnessTracker,
    /// The fitness that the naming state has got, and whether a voter was yet to be upgraded then.
    delivered: Option<Fitness>,
}

/// Sets the status that holds until the first observation. Only a standalone node has caught up this early.
pub(super) fn initialize(status: &NodeStatus, store: &Store) {
    if *store.join_state().borrow() != JoinState::CaughtUp {
        status.data_current.set(Some(NOT_CAUGHT_UP.into()));
        status.set_fitness(Fitness::STARTING);
    }
}

impl FitnessMonitor {
    /// Spawns a task that keeps the fitness up to date.
    pub(super) fn spawn(self: Arc<Self>, tasks: &Tasks) {
        tasks.spawn("fitness", |stop| async move {
            let mut join_state = self.store.join_state();
            while stop.run_until_cancelled(self.update()).await.is_some() {
                tokio::select! {
                    () = sleep(POLL_INTERVAL) => {}
                    Ok(()) = join_state.changed() => {}
                }
            }
            Ok(())
        });
    }

    pub(super) async fn update(&self) {
        let mut state = self.state.lock().await;
        let lacks_key = self.configs.lacks_shared_key().await;
        // Read in this order, because current data is always loaded.
        let join_state = self.store.join_state().borrow().clone();
        let not_loaded = self.store.check_loaded().err();
        let raft = self.store.status();
        let peers = self.store.take_peer_progress();
        let voters = raft.members.iter().filter(|member| member.voter).map(|member| member.id);
        let is_sole_voter = voters.clone().eq([raft.node_id]);
        let linked = self.links.as_ref().map(MemberLinks::connected).unwrap_or_default();
        let reached = voters.clone().filter(|id| *id == raft.node_id || linked.contains(id)).count();
        let seen = Observation {
            data: data_state(not_loaded.as_ref(), &join_state),
            has_quorum: self.reaches_leader(&raft),
            reaches_majority: 2 * reached > voters.count(),
            is_reloading: self.binder.naming.published().is_reloading(),
            is_sole_voter,
            is_founder: self.store.is_founder(),
            yielded_to: self.links.as_ref().and_then(MemberLinks::yielded_to),
            applied: raft.last_applied.unwrap_or(0),
            committed: peers.applied,
            heard_fit_peer: peers.is_fit,
            served_by_peer: peers.served,
            lacks_key,
            is_clustered: self.links.is_some(),
            members: self.roster.len(),
            rejected_by: self.links.as_ref().map(|links| links.rejections(is_sole_voter)).unwrap_or_default(),
        };
        let previous = self.status.fitness();
        let fitness = state.tracker.observe(self.clock.now(), &seen);
        if fitness.is_current() && !previous.is_current() {
            self.publish_lists().await;
        }
        let deliver = move |naming: &mut Naming, now| naming.set_fitness(now, fitness);
        if state.delivered != Some(fitness) && self.binder.naming.step(deliver).await.is_ok() {
            state.delivered = Some(fitness);
        }
        let not_loaded = not_loaded.map(|error| error.to_string());
        let reason = self.defect_reason(fitness, &seen).or_else(|| not_current_reason(&join_state));
        let reason = reason.or_else(|| not_loaded.clone());
        if self.status.computed() == ServerStatus::Up {
            log_change(self.store.fitness(), fitness, reason.as_deref());
            self.store.set_fitness(fitness);
        }
        let unless = |holds: bool| reason.clone().filter(|_| !holds);
        let no_leader = (!fitness.has_quorum).then(|| "it is not in contact with a leader".to_owned());
        let stale = unless(fitness.defect != Some(Defect::Stale));
        self.status.data_fresh.set(unless(fitness.is_fresh()).or(no_leader));
        self.status.data_current.set(unless(fitness.is_current()));
        self.status.data_loaded.set(not_loaded.or_else(|| unless(!fitness.is_withdrawn)));
        let is_stalled = !fitness.has_quorum && self.store.is_disk_stalled();
        let stalled = is_stalled.then(|| without_leader(", and its disk does not complete a write"));
        let unwritable = stalled.or_else(|| unwritable_reason(self.store.is_writable().err(), &raft));
        self.status.writes_possible.set(unwritable.or(stale.map(WriteFailure::other)));
        self.status.set_fitness(fitness);
    }

    /// A restarted member names its former leader for a moment, although it has never heard from it.
    fn reaches_leader(&self, raft: &RaftStatus) -> bool {
        let is_connected = |id| self.links.as_ref().is_some_and(|links| links.connected().contains(&id));
        raft.leader.as_ref().is_some_and(|leader| leader.id == raft.node_id || is_connected(leader.id))
    }

    /// Describes the defects that the store does not know of. Clients may see the text.
    fn defect_reason(&self, fitness: Fitness, seen: &Observation) -> Option<String> {
        match fitness.defect? {
            Defect::Stale => {
                let cause = self.store.lag_cause();
                let committed = seen.committed.max(seen.applied);
                Some(format!("{cause}; it has applied the log up to entry {} of {committed}", seen.applied))
            }
            Defect::Refused if seen.data == DataState::Refused => None,
            Defect::Refused if seen.yielded_to.is_some() => seen.yielded_to.as_deref().map(yield_reason),
            Defect::Refused if seen.is_sole_voter && seen.is_founder => Some(
                "it has the data of a standalone node, and its member list has led to a node with another \
                 cluster.secret or too old a release. Correct that, and restart it; see \"A member of \
                 another cluster\" in the manual"
                    .into(),
            ),
            Defect::Refused => Some(
                "the other members reject it, because they have another cluster.secret or another Raft \
                 group, or run too old a release (see `muster status`)"
                    .into(),
            ),
            Defect::MissingKey => {
                Some("it lacks an encryption key that a secret needs and another member has".into())
            }
            Defect::Starting if seen.is_reloading => {
                Some("it was suspended for long, and is loading the instances from another member".into())
            }
            Defect::Starting | Defect::Removed | Defect::Damaged => None,
        }
    }

    /// Waits until the instance lists, which follow the store asynchronously, are complete.
    async fn publish_lists(&self) {
        while self.is_loading_instances().await {
            sleep(LOAD_POLL_INTERVAL).await;
        }
        let deadline = Instant::now() + PLUGIN_CATCH_UP_TIMEOUT;
        while self.runs_outdated_plugin() && Instant::now() < deadline {
            sleep(LOAD_POLL_INTERVAL).await;
        }
        self.binder.sync_bindings().await;
    }

    /// Returns whether this member is about to replace a plugin whose release it has missed.
    /// An old filter would list what the others hide.
    fn runs_outdated_plugin(&self) -> bool {
        self.binder.rollouts.views().iter().any(|view| {
            let wanted =
                self.binder.desired.get(&(view.kind, view.name.clone())).and_then(|row| row.active_id());
            view.obstacle.is_none()
                && view.active.as_ref().zip(wanted).is_some_and(|(own, wanted)| *own != wanted)
        })
    }

    /// Returns whether ephemeral instances are still being loaded. A node that started without its group
    /// loads them now. As a step, this also runs after every committed change.
    async fn is_loading_instances(&self) -> bool {
        let linked = self.links.as_ref().map(MemberLinks::connected).unwrap_or_default();
        let members = self.store.status().members.into_iter().map(|member| NodeId(member.id));
        let connected: Vec<_> = members.filter(|id| linked.contains(&id.0)).collect();
        let step = self.binder.naming.step(move |naming, now| {
            naming.resume_load(now, &connected);
            !naming.is_loaded()
        });
        // It fails only during shutdown.
        step.await.unwrap_or(false)
    }
}

fn yield_reason(winner: &str) -> String {
    format!(
        "it is a cluster of its own, and has yielded to {winner}. If it has data, that may be the newest. \
         To decide, stop each node whose data you do not want, run `mv DATA-DIR DATA-DIR.unwanted` there, \
         and start it again. If that node is lost, unlist it, remove only {} from this data directory, and \
         restart; see \"A member of another cluster\" in the manual",
        ServiceRecordFile::NAME
    )
}

fn data_state(not_loaded: Option<&NotLoaded>, join_state: &JoinState) -> DataState {
    match not_loaded {
        Some(NotLoaded::NoGroup | NotLoaded::Receiving) => DataState::Missing,
        Some(NotLoaded::Corrupt | NotLoaded::Failed(_)) => DataState::Damaged,
        Some(NotLoaded::Refused(IdentityRejection::Replaced { .. })) => DataState::Removed,
        Some(NotLoaded::Refused(_)) => DataState::Refused,
        None if *join_state == JoinState::CaughtUp => DataState::CaughtUp,
        None => DataState::Loaded,
    }
}

fn log_change(previous: Fitness, fitness: Fitness, reason: Option<&str>) {
    let state = fitness.as_str();
    match (fitness.defect, fitness.is_withdrawn) {
        unchanged if unchanged == (previous.defect, previous.is_withdrawn) => {}
        (None, _) if previous.is_withdrawn => tracing::info!(state, "this member takes clients again"),
        (None, _) | (Some(Defect::Starting), false) => {}
        (Some(Defect::Starting), true) => tracing::info!(reason, "this member takes no clients yet"),
        (Some(_), true) => {
            tracing::error!(state, reason, "this member is unfit; sending its clients to the others")
        }
        (Some(_), false) => {
            tracing::warn!(state, reason, "this member is unfit, but serves on for lack of another")
        }
    }
}

/// Explains to operators why writes fail, with more detail than clients get.
fn unwritable_reason(refusal: Option<ProposeError>, raft: &RaftStatus) -> Option<WriteFailure> {
    let voters = raft.members.iter().filter(|member| member.voter).count();
    match (refusal, raft.role) {
        (None | Some(ProposeError::NoLeader), RaftRole::Stopped) => {
            Some(WriteFailure::other("the store of this node has stopped"))
        }
        (Some(ProposeError::NoLeader), _) if voters == 0 => {
            Some(WriteFailure::other("this node belongs to no group yet"))
        }
        (Some(ProposeError::NoLeader), _) => {
            let needed = voters / 2 + 1;
            Some(without_leader(&format!(
                ": a quorum of {needed} of the {voters} voters must reach each other"
            )))
        }
        (refusal, _) => {
            refusal.map(|refusal| WriteFailure { kind: refusal.kind(), text: refusal.to_string() })
        }
    }
}

fn without_leader(details: &str) -> WriteFailure {
    WriteFailure { kind: ProposeErrorKind::NoLeader, text: format!("no leader{details}") }
}

/// Returns why this node's durable data is not up to date.
fn not_current_reason(join_state: &JoinState) -> Option<String> {
    match join_state {
        JoinState::CaughtUp => None,
        JoinState::NoGroup => Some(
            "this node belongs to no group yet: the Raft group is bootstrapped once all listed \
             members reach each other (see `muster status`, and cluster.secret and node.address on each)"
                .into(),
        ),
        JoinState::Joining => Some(NOT_CAUGHT_UP.into()),
        JoinState::Refused(refusal) => Some(refusal.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_raft::Member;

    fn raft(role: RaftRole, voters: u64) -> RaftStatus {
        let member = |id| Member { id, address: format!("127.0.0.{id}:7848"), voter: true };
        let members: Vec<Member> = (1..=voters).map(member).collect();
        RaftStatus {
            node_id: 1,
            role,
            term: 4,
            leader: None,
            last_applied: None,
            last_log: None,
            snapshot_index: None,
            purged: None,
            members,
        }
    }

    #[test]
    fn missing_leader_is_reported_with_the_quorum() {
        assert_eq!(unwritable_reason(None, &raft(RaftRole::Follower, 3)), None);
        let reason_for =
            |role, voters| unwritable_reason(Some(ProposeError::NoLeader), &raft(role, voters)).unwrap();
        assert_eq!(reason_for(RaftRole::Candidate, 5).kind, ProposeErrorKind::NoLeader);
        assert!(reason_for(RaftRole::Candidate, 5).text.contains("3 of the 5 voters"));
        assert!(reason_for(RaftRole::Leader, 3).text.contains("2 of the 3 voters"));
        assert!(reason_for(RaftRole::Learner, 0).text.contains("no group"));
        assert!(unwritable_reason(None, &raft(RaftRole::Stopped, 1)).unwrap().text.contains("stopped"));
    }

    #[test]
    fn other_refusals_keep_their_reason() {
        let refusal = ProposeError::Refused { reason: "another group".into() };
        assert!(
            unwritable_reason(Some(refusal), &raft(RaftRole::Learner, 0))
                .unwrap()
                .text
                .contains("another group")
        );
    }
}
