//! Derives the node's readiness conditions from the state of the store.

use muster_base::status::NodeStatus;
use muster_base::tasks::Tasks;
use muster_cluster::MemberLinks;
use muster_core::cluster::NodeId;
use muster_core::cluster::lag::Lag;
use muster_raft::{JoinState, ProposeError, RaftRole, RaftStatus, Store};
use muster_registry::filters::FilterBinder;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const LOAD_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Keeps the node's status in step with the store.
#[derive(Clone)]
pub(super) struct StatusUpdater {
    pub(super) store: Store,
    pub(super) status: Arc<NodeStatus>,
    pub(super) binder: FilterBinder,
    pub(super) links: Option<MemberLinks>,
}

impl StatusUpdater {
    /// Spawns a task that keeps the status up to date.
    pub(super) fn spawn(self, tasks: &Tasks) {
        tasks.spawn("durable data", |stop| async move {
            let mut join_state = self.store.join_state();
            let mut was_cut_off = false;
            while stop.run_until_cancelled(self.update()).await.is_some() {
                let is_cut_off = self.status.data_fresh.failure().is_some();
                if is_cut_off != was_cut_off {
                    let step =
                        self.binder.naming.step(move |naming, now| naming.set_cut_off(now, is_cut_off));
                    if step.await.is_ok() {
                        was_cut_off = is_cut_off;
                    }
                }
                tokio::select! {
                    () = sleep(POLL_INTERVAL) => {}
                    Ok(()) = join_state.changed() => {}
                }
            }
            Ok(())
        });
    }

    pub(super) async fn update(&self) {
        let publish_lists = async {
            while self.is_loading_instances().await {
                sleep(LOAD_POLL_INTERVAL).await;
            }
            self.binder.sync_bindings().await;
        };
        StoreConditions::read(&self.store).apply_after(publish_lists, &self.status).await;
        self.store.set_ready(self.status.readiness_error().is_none());
    }

    /// Returns whether ephemeral instances are still being loaded. A node that started without its group loads
    /// them now. As a step, this also runs after every committed change.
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

/// The reason why each condition of [`NodeStatus`] is not met.
#[derive(Default)]
pub(super) struct StoreConditions {
    not_loaded: Option<String>,
    not_current: Option<String>,
    not_fresh: Option<String>,
    not_writable: Option<String>,
    lag: Lag,
}

impl StoreConditions {
    pub(super) fn read(store: &Store) -> Self {
        let (raft, stall) = (store.status(), store.stall());
        let lag = stall.as_ref().map(|stall| stall.lag).unwrap_or_default();
        // Read in this order, because current data is always loaded.
        let not_current = not_current_reason(&store.join_state().borrow());
        let not_loaded = store.check_loaded().err().map(|error| error.to_string());
        // A withdrawn node knows better why it has not caught up.
        let not_current = not_current.filter(|_| lag != Lag::Withdrawn).or_else(|| not_loaded.clone());
        let stuck = || stall.as_ref().map(ToString::to_string);
        let no_leader = || raft.leader.is_none().then(|| "it is not in contact with a leader".to_owned());
        Self {
            not_fresh: stuck().or_else(|| not_current.clone()).or_else(no_leader),
            not_writable: unwritable_reason(store.is_writable().err(), &raft).or_else(stuck),
            not_loaded,
            not_current,
            lag,
        }
    }

    /// Like [`Self::apply`]. The instance lists follow the store asynchronously, so a store that has just caught
    /// up counts as current only after `publish_lists`.
    async fn apply_after(self, publish_lists: impl Future<Output = ()>, status: &NodeStatus) {
        if self.not_current.is_none() && status.data_current.failure().is_some() {
            publish_lists.await;
        }
        self.apply(status);
    }

    pub(super) fn apply(self, status: &NodeStatus) {
        status.data_fresh.set(self.not_fresh);
        status.data_current.set(self.not_current);
        status.data_loaded.set(self.not_loaded);
        status.writes_possible.set(self.not_writable);
        status.set_lag(self.lag);
    }
}

/// Explains to operators why writes fail, with more detail than clients get.
fn unwritable_reason(refusal: Option<ProposeError>, raft: &RaftStatus) -> Option<String> {
    let voters = raft.members.iter().filter(|member| member.voter).count();
    match (refusal, raft.role) {
        (None | Some(ProposeError::NoLeader), RaftRole::Stopped) => {
            Some("the store of this node has stopped".into())
        }
        (Some(ProposeError::NoLeader), _) if voters == 0 => Some("this node belongs to no group yet".into()),
        (Some(ProposeError::NoLeader), _) => {
            let needed = voters / 2 + 1;
            Some(format!("no leader: a quorum of {needed} of the {voters} voters must reach each other"))
        }
        (refusal, _) => refusal.map(|refusal| refusal.to_string()),
    }
}

/// Returns why this node's durable data is not up to date.
fn not_current_reason(join_state: &JoinState) -> Option<String> {
    match join_state {
        JoinState::CaughtUp => None,
        JoinState::NoGroup => Some(
            "this node belongs to no group yet: the Raft group is bootstrapped once all listed \
             members reach each other (see `muster raft status`, and cluster.secret on each)"
                .into(),
        ),
        JoinState::Joining => Some("this node has not caught up with its group yet".into()),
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

    #[tokio::test]
    async fn data_is_current_only_once_the_lists_are_published() {
        let (status, mut was_current) = (NodeStatus::default(), None);
        status.data_current.set(Some("it is catching up".into()));
        let publish_lists = async { was_current = Some(status.data_current.failure().is_none()) };
        StoreConditions::default().apply_after(publish_lists, &status).await;
        assert_eq!((was_current, status.data_current.failure()), (Some(false), None));
    }

    #[test]
    fn missing_leader_is_reported_with_the_quorum() {
        assert_eq!(unwritable_reason(None, &raft(RaftRole::Follower, 3)), None);
        let reason_for =
            |role, voters| unwritable_reason(Some(ProposeError::NoLeader), &raft(role, voters)).unwrap();
        assert!(reason_for(RaftRole::Candidate, 5).contains("3 of the 5 voters"));
        assert!(reason_for(RaftRole::Leader, 3).contains("2 of the 3 voters"));
        assert!(reason_for(RaftRole::Learner, 0).contains("no group"));
        assert!(unwritable_reason(None, &raft(RaftRole::Stopped, 1)).unwrap().contains("stopped"));
    }

    #[test]
    fn other_refusals_keep_their_reason() {
        let refusal = ProposeError::Refused { reason: "another group".into() };
        assert!(
            unwritable_reason(Some(refusal), &raft(RaftRole::Learner, 0)).unwrap().contains("another group")
        );
    }
}
