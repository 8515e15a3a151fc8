//! Serialises membership changes and completes interrupted ones.
//!
//! Replacing a voter takes two log entries. Between them the group is in joint consensus and needs a quorum
//! of both the old and the new voters. openraft leaves it there if the caller is cancelled or
//! the leader dies.

use crate::consensus::engine::RaftEngine;
use crate::error::MembershipError;
use crate::store::{Store, StoreInner};
use crate::types::{Fatal, Metrics, Node, NodeId, State, TypeConfig};
use openraft::errors::{ChangeMembershipError, ClientWriteError, ForwardReason, RaftError};
use openraft::{ChangeMembers, ServerState};
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::MutexGuard;
use tokio::time::{sleep, timeout};

const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum wait for earlier changes.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const RETRY_DELAY: Duration = Duration::from_millis(20);

type ChangeError = RaftError<TypeConfig, ClientWriteError<TypeConfig>>;

/// The exclusive right to change the membership.
/// While it is held, [`Store::status`] lists the current members.
pub(super) struct MembershipLock<'a> {
    engine: Arc<RaftEngine>,
    _guard: MutexGuard<'a, ()>,
}

impl<'a> MembershipLock<'a> {
    /// Waits until all earlier changes are complete. Fails unless this node is the leader.
    pub(super) async fn acquire(store: &'a Store) -> Result<Self, MembershipError> {
        let acquire = async {
            let guard = store.0.membership_mutex.lock().await;
            let lock = Self { engine: store.0.engine.load_full(), _guard: guard };
            let metrics = lock.wait_until_applied().await?;
            if metrics.state != ServerState::Leader {
                return Err(MembershipError::NotLeader { leader: metrics.current_leader });
            }
            if is_joint(&metrics) {
                // An empty change leads to the new set of voters.
                lock.change(ChangeMembers::AddVoterIds(BTreeSet::new())).await?;
                tracing::info!("completed an interrupted membership change");
            }
            Ok(lock)
        };
        timeout(LOCK_TIMEOUT, acquire).await.unwrap_or(Err(MembershipError::InProgress))
    }

    /// Commits and applies `change`.
    pub(super) async fn change(&self, change: ChangeMembers<NodeId, Node>) -> Result<(), MembershipError> {
        let commit = async {
            while let Err(error) = self.engine.raft.change_membership(change.clone(), false).await {
                if !awaits_quorum(&error) {
                    return Err(membership_error(error));
                }
                sleep(RETRY_DELAY).await;
            }
            // The change is committed even if Raft stops now.
            let _ = self.wait_until_applied().await;
            Ok(())
        };
        timeout(CHANGE_TIMEOUT, commit)
            .await
            .unwrap_or(Err(MembershipError::Timeout { after: CHANGE_TIMEOUT }))
    }

    /// Waits until the metrics, which lag, show the latest membership as applied, or this node
    /// as not leading.
    async fn wait_until_applied(&self) -> Result<Metrics, MembershipError> {
        let fatal = |error: Fatal| membership_error(RaftError::Fatal(error));
        let latest = |state: &State| *state.membership_state.effective().log_id();
        let latest = self.engine.raft.with_raft_state(latest).await.map_err(fatal)?;
        let mut metrics = self.engine.metrics.clone();
        let applied = metrics
            .wait_for(|metrics| metrics.last_applied >= latest || metrics.state != ServerState::Leader);
        applied.await.map(|metrics| metrics.clone()).map_err(|_| fatal(Fatal::Stopped))
    }
}

/// Takes the group out of joint consensus whenever this node leads it.
pub(super) async fn complete_interrupted_changes(inner: Weak<StoreInner>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let Some(store) = inner.upgrade().map(Store) else { return };
        let is_incomplete = is_joint(&store.0.engine.load().metrics.borrow());
        if is_incomplete && let Err(error) = MembershipLock::acquire(&store).await {
            tracing::debug!(%error, "cannot complete the membership change");
        }
    }
}

fn is_joint(metrics: &Metrics) -> bool {
    metrics.membership_config.membership().get_joint_config().len() > 1
}

/// Returns whether the leader will accept the change once it has heard from a quorum.
fn awaits_quorum(error: &ChangeError) -> bool {
    match error.api_error() {
        Some(ClientWriteError::ForwardToLeader(forward)) => forward.reason == ForwardReason::LeaseExpired,
        Some(ClientWriteError::ChangeMembershipError(ChangeMembershipError::UncommittedLeaderLog(_))) => true,
        _ => false,
    }
}

fn membership_error(error: ChangeError) -> MembershipError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(leader)) => {
            MembershipError::NotLeader { leader: leader.leader_id }
        }
        RaftError::APIError(error) => MembershipError::Refused { reason: error.to_string() },
        RaftError::Fatal(Fatal::Stopped) => MembershipError::Refused { reason: "shutting down".into() },
        RaftError::Fatal(error) => MembershipError::Refused { reason: error.to_string() },
    }
}
