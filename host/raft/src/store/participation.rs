//! Join state and the identity handshake.

use crate::error::{OpenError, ProposeError};
use crate::membership::identity::{
    IdentityClaim, IdentityError, IdentityRejection, PeerGuard, ReplicationProgress,
};
use crate::store::Store;
use futures_util::future::BoxFuture;
use std::time::Duration;
use tokio::sync::watch;

const LEADER_CONTACT_TIMEOUT: Duration = Duration::from_secs(2);

/// This member's progress in joining its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinState {
    /// It has neither bootstrapped nor joined a group.
    NoGroup,
    /// It is catching up or not yet a voter.
    Joining,
    /// It is a voter and has caught up since its start.
    CaughtUp,
    /// Peers reject its identity.
    Refused(IdentityRejection),
}

impl Store {
    /// Returns the identity to present at the start of a connection.
    ///
    /// # Errors
    /// Returns [`IdentityError::Storage`] if the announcement cannot be persisted.
    pub fn claim(&self) -> BoxFuture<'_, Result<IdentityClaim, IdentityError>> {
        Box::pin(async move {
            let last_log = self.0.engine.load().metrics.borrow().last_log_index;
            let claim = self.0.context.identity.claim(self.group(), last_log).await;
            claim.map_err(|error| IdentityError::Storage(error.to_string()))
        })
    }

    /// Verifies a peer's identity. Call before accepting its data, and hold the result while connected.
    ///
    /// # Errors
    /// Returns [`IdentityError`]. Send a rejection to the peer, which passes it to [`Store::on_rejected`].
    pub fn verify_peer<'a>(
        &'a self,
        claim: &'a IdentityClaim,
    ) -> BoxFuture<'a, Result<PeerGuard, IdentityError>> {
        Box::pin(async move {
            if self.ensure_intact().is_err() {
                // The claim cannot be recorded, and this node does not participate in Raft. The link still
                // carries its status and ephemeral instances. Accepting the link withdraws an earlier
                // rejection, so the state in memory still applies.
                let rejection = self.0.context.identity.known_rejection(claim);
                return rejection
                    .map_or(Ok(PeerGuard::default()), |rejection| Err(IdentityError::Refused(rejection)));
            }
            let (members, replicated) = {
                let engine = self.0.engine.load();
                let metrics = engine.metrics.borrow();
                let members: Vec<u64> =
                    metrics.membership_config.membership().nodes().map(|(id, _)| *id).collect();
                let matched = metrics
                    .replication
                    .as_ref()
                    .and_then(|replication| replication.get(&claim.node)?.as_ref());
                let matched = matched.map(|matched| matched.index);
                let committed = matched.min(metrics.last_applied.map(|id| id.index));
                (members, ReplicationProgress { matched, committed })
            };
            let ping = |timeout| self.0.context.network.ping(claim.node, timeout);
            self.0.context.identity.verify_peer(claim, &members, replicated, ping).await
        })
    }

    /// Returns whether this node started its current group without data, as a standalone node does.
    /// A restored or recovered node did not.
    pub fn is_founder(&self) -> bool {
        self.0.context.network.group.is_founder()
    }

    /// Returns whether `id` was removed from the group, or `None` if that is not known, as while a membership
    /// change is being applied.
    pub fn was_removed(&self, id: u64) -> BoxFuture<'_, Option<bool>> {
        Box::pin(async move {
            self.ensure_intact().ok()?;
            let is_settled = {
                let engine = self.0.engine.load();
                let metrics = engine.metrics.borrow();
                let membership = &metrics.membership_config;
                if membership.membership().get_node(&id).is_some() {
                    return Some(false);
                }
                *membership.log_id() <= metrics.last_applied
            };
            let is_removed = self.0.context.identity.is_retired(id).await.ok()?;
            (is_removed || is_settled).then_some(is_removed)
        })
    }

    /// Call before closing peer connections, so that a waiting copy is not accepted in place of its original.
    pub fn begin_disconnect(&self) {
        self.0.context.identity.stopping();
    }

    /// Records a rejection by member `by`. This member does not participate until `by` has
    /// [accepted](Store::on_accepted) it.
    pub fn on_rejected(&self, by: u64, rejection: IdentityRejection) {
        self.0.join_state.send_modify(|join_state| {
            self.0.context.node_state.record_rejection(by, rejection.clone());
            *join_state = JoinState::Refused(rejection);
        });
    }

    /// Records that member `by` accepted a connection from this member, which withdraws its earlier
    /// rejection.
    pub fn on_accepted(&self, by: u64) {
        self.0.join_state.send_if_modified(|join_state| {
            let node_state = &self.0.context.node_state;
            let was_rejected = node_state.withdraw_rejection(by);
            if was_rejected {
                *join_state = node_state.rejection().map_or(JoinState::Joining, JoinState::Refused);
            }
            was_rejected
        });
    }

    /// Starts participating, after peers have had the chance to reject this member. A sole voter leads on
    /// return. Not needed when bootstrapping.
    ///
    /// # Errors
    /// Returns [`OpenError`] if a sole voter cannot become leader.
    pub fn finish_introduction(&self) -> BoxFuture<'_, Result<(), OpenError>> {
        Box::pin(async move {
            self.0.context.node_state.set_introduced();
            if self.0.context.node_state.is_participating() {
                self.await_sole_leadership().await
            } else {
                Ok(())
            }
        })
    }

    /// Subscribes to the join state.
    pub fn join_state(&self) -> watch::Receiver<JoinState> {
        self.0.join_state.subscribe()
    }

    /// Checks, from local knowledge, that a durable write would find a leader and disk space.
    ///
    /// # Errors
    /// Returns the error that [`Store::propose`] would.
    pub fn is_writable(&self) -> Result<(), ProposeError> {
        self.ensure_intact()?;
        let node_state = &self.0.context.node_state;
        if let Some(rejection) = node_state.rejection() {
            return Err(ProposeError::Refused { reason: rejection.to_string() });
        }
        let status = self.status();
        match status.leader {
            Some(leader) if leader.id == status.node_id => self.ensure_can_grow(),
            Some(_) if node_state.since_leader_contact() < LEADER_CONTACT_TIMEOUT => Ok(()),
            Some(_) | None => Err(ProposeError::NoLeader),
        }
    }

    /// Returns whether this member has all committed entries, and its vote counts in every quorum.
    ///
    /// Operators stop the next member once this one is ready. During joint consensus, the group still needs
    /// a quorum of the old voters, to which a replacement adds nothing.
    async fn has_caught_up(&self) -> bool {
        let metrics = self.0.engine.load().metrics.clone();
        let membership = metrics.borrow().membership_config.clone();
        let voter_sets = membership.membership().get_joint_config();
        let is_voter =
            !voter_sets.is_empty() && voter_sets.iter().all(|voters| voters.contains(&self.node_id()));
        if !is_voter || self.0.fault.load().is_some() || self.read_barrier().await.is_err() {
            return false;
        }
        // A new leader could still undo a promotion that is not committed.
        *membership.log_id() <= metrics.borrow().last_applied
    }

    /// Returns whether the state is final. A member that has caught up stays so, even if it lags later.
    pub(crate) async fn update_join_state(&self) -> bool {
        let current = self.0.join_state.borrow().clone();
        if matches!(current, JoinState::CaughtUp | JoinState::Refused(_)) {
            return true;
        }
        let next = if self.group().is_none() {
            JoinState::NoGroup
        } else if self.has_caught_up().await {
            self.0.context.node_state.set_loaded();
            JoinState::CaughtUp
        } else {
            JoinState::Joining
        };
        self.0.join_state.send_if_modified(|current| {
            let is_changed = *current != next && !matches!(current, JoinState::Refused(_));
            if is_changed {
                *current = next;
            }
            is_changed
        });
        false
    }
}
