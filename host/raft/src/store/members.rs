//! Bootstrap and membership changes.

use crate::error::MembershipError;
use crate::membership::group::RaftGroupId;
use crate::store::Store;
use crate::store::membership_lock::MembershipLock;
use crate::types::{Node, NodeId};
use futures_util::future::BoxFuture;
use openraft::{ChangeMembers, ServerState};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Timeout of one wait for a learner to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);
const HEARTBEAT_WAIT_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Store {
    /// Bootstraps a group with `members` (id and address) as voters. Call it on one node; the others join
    /// when contacted.
    ///
    /// # Errors
    /// Returns [`MembershipError::AlreadyBootstrapped`] if this node already belongs to a group.
    pub fn bootstrap(
        &self,
        members: BTreeMap<u64, String>,
    ) -> BoxFuture<'_, Result<RaftGroupId, MembershipError>> {
        Box::pin(async move {
            let group_state = &self.0.context.network.group;
            let _bootstrapping = group_state.bootstrapping.lock().await;
            if let Some(group) = group_state.get() {
                return Err(MembershipError::AlreadyBootstrapped { group: group.to_string() });
            }
            let nodes: BTreeMap<NodeId, Node> =
                members.into_iter().map(|(id, address)| (id, Node::new(address))).collect();
            let refused = |reason: String| MembershipError::Refused { reason };
            group_state.mark_bootstrapped().await.map_err(|error| refused(error.to_string()))?;
            self.0.engine.load().raft.initialize(nodes).await.map_err(|error| refused(error.to_string()))?;
            // Set the id last. After a crash in between, a node with a log but no id generates one; in the
            // reverse order it would wait forever. No peer is called without an id.
            let group = RaftGroupId::generate();
            group_state.set(group).await.map_err(|error| refused(error.to_string()))?;
            Ok(group)
        })
    }

    /// Adds a node as a learner and promotes it once it has caught up, or updates a member's address.
    ///
    /// Another member at that address is replaced in one step, so that the quorum size stays the same.
    /// Returns the replaced member.
    ///
    /// # Errors
    /// Returns [`MembershipError`] if the change is not committed.
    pub fn add_member<'a>(
        &'a self,
        id: u64,
        address: &'a str,
    ) -> BoxFuture<'a, Result<Option<u64>, MembershipError>> {
        Box::pin(async move {
            let existing = self.status().members.into_iter().find(|member| member.id == id);
            if existing.as_ref().is_none_or(|member| member.address != address) {
                let lock = MembershipLock::acquire(self).await?;
                if existing.is_some() {
                    self.ensure_member(id)?;
                }
                lock.change(ChangeMembers::SetNodes(BTreeMap::from([(id, Node::new(address))]))).await?;
            }
            // Catching up can take minutes, so other changes may happen meanwhile.
            if !existing.is_some_and(|member| member.voter) {
                self.wait_for_catch_up(id).await?;
            }
            let lock = MembershipLock::acquire(self).await?;
            self.ensure_member(id)?;
            let members = self.status().members;
            let replaced = members.iter().find(|member| member.id != id && member.address == address);
            let mut voters: BTreeSet<NodeId> =
                members.iter().filter(|member| member.voter).map(|member| member.id).collect();
            let mut voters_changed = voters.insert(id);
            voters_changed |= replaced.is_some_and(|replaced| voters.remove(&replaced.id));
            if voters_changed {
                lock.change(ChangeMembers::ReplaceAllVoters(voters)).await?;
            }
            let replaced = replaced.map(|replaced| replaced.id);
            if let Some(replaced) = replaced.filter(|replaced| self.has_member(*replaced)) {
                lock.change(ChangeMembers::RemoveNodes(BTreeSet::from([replaced]))).await?;
            }
            Ok(replaced)
        })
    }

    /// Changes the addresses of members in one step, so that they can swap them.
    ///
    /// # Errors
    /// Returns [`MembershipError`] if the change is not committed.
    pub fn move_members(
        &self,
        addresses: BTreeMap<u64, String>,
    ) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move {
            let lock = MembershipLock::acquire(self).await?;
            addresses.keys().try_for_each(|id| self.ensure_member(*id))?;
            let nodes = addresses.into_iter().map(|(id, address)| (id, Node::new(address))).collect();
            lock.change(ChangeMembers::SetNodes(nodes)).await
        })
    }

    /// Keeps a change that waited for the lock from undoing a removal.
    fn ensure_member(&self, id: u64) -> Result<(), MembershipError> {
        if self.has_member(id) { Ok(()) } else { Err(MembershipError::Unknown { id }) }
    }

    fn has_member(&self, id: u64) -> bool {
        self.status().members.iter().any(|member| member.id == id)
    }

    /// Waits until the node has the current log. openraft tolerates some lag, so with a short log it would
    /// promote a learner that has received nothing.
    async fn wait_for_catch_up(&self, id: NodeId) -> Result<(), MembershipError> {
        let target_index = self.status().last_log;
        let mut metrics = self.0.engine.load().metrics.clone();
        let caught_up = metrics.wait_for(|metrics| {
            let matched = metrics.replication.as_ref().and_then(|replication| *replication.get(&id)?);
            let is_removed = metrics.membership_config.membership().get_node(&id).is_none();
            matched.map(|log| log.index) >= target_index || is_removed || metrics.state != ServerState::Leader
        });
        let waited = tokio::time::timeout(CATCH_UP_TIMEOUT, caught_up).await;
        let metrics = waited.map_err(|_| MembershipError::CatchingUp { id })?;
        match metrics.map(|metrics| metrics.state) {
            Ok(ServerState::Leader) => Ok(()),
            Ok(_) | Err(_) => {
                Err(MembershipError::Refused { reason: "this node is no longer the leader".into() })
            }
        }
    }

    /// Removes a node permanently; its data directory cannot rejoin. Returns the number of remaining voters.
    ///
    /// # Errors
    /// Returns [`MembershipError::NoQuorum`] if no reachable quorum would remain, unless `force` is set.
    pub fn remove_member(&self, id: u64, force: bool) -> BoxFuture<'_, Result<usize, MembershipError>> {
        Box::pin(async move {
            let lock = MembershipLock::acquire(self).await?;
            let members = self.status().members;
            let existing =
                members.iter().find(|member| member.id == id).ok_or(MembershipError::Unknown { id })?;
            let remaining: Vec<u64> = members
                .iter()
                .filter(|member| member.voter && member.id != id)
                .map(|member| member.id)
                .collect();
            if existing.voter && !force {
                self.ensure_remaining_quorum(id, &remaining).await?;
            }
            let ids = BTreeSet::from([id]);
            if existing.voter {
                lock.change(ChangeMembers::RemoveVoters(ids.clone())).await?;
            }
            if self.has_member(id) {
                lock.change(ChangeMembers::RemoveNodes(ids)).await?;
            }
            Ok(remaining.len())
        })
    }

    async fn ensure_remaining_quorum(&self, id: u64, remaining: &[u64]) -> Result<(), MembershipError> {
        // Earlier responses do not count: the member may have stopped since.
        let started_at = Instant::now();
        loop {
            let reachable = remaining.iter().filter(|id| self.is_reachable(**id, started_at)).count();
            if reachable * 2 > remaining.len() {
                return Ok(());
            }
            if started_at.elapsed() > HEARTBEAT_WAIT_TIMEOUT {
                return Err(MembershipError::NoQuorum { id, left: remaining.len(), reachable });
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns whether a member responded to a heartbeat after `since`.
    fn is_reachable(&self, id: u64, since: Instant) -> bool {
        id == self.node_id() || self.0.context.node_state.has_reported_since(id, since)
    }
}
