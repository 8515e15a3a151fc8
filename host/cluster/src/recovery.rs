//! Lets an operator's recovery stand against the group that it has given up.
//!
//! The recovered node ignores that group, and the group's members withdraw for good when they find the node.
//! Only a member's own dial counts: a recovered copy of its data, such as a test cluster, may list the
//! cluster, but the cluster does not list the copy.

use super::attempts::{ConnectFailure, DialError};
use super::group::to_raft_address;
use super::hub::ClusterHub;
use super::secure::PeerHello;
use muster_core::cluster::NodeId;
use muster_raft::{IdentityRejection, JoinState};

impl ClusterHub {
    /// Returns whether the node that sent `hello` is of another group, which a recovery has given up.
    pub(super) fn is_of_former_group(&self, hello: &PeerHello) -> bool {
        let was_left = hello.group().is_some_and(|group| self.store().former_groups().contains(&group));
        was_left || (hello.is_given_up && self.is_foreign(hello.group()))
    }

    /// Withdraws this node and fails if the dialled node that sent `hello` has left its group by a recovery.
    pub(super) async fn ensure_not_recovered(&self, hello: &PeerHello) -> Result<(), DialError> {
        let id = NodeId(hello.id);
        let has_left = self.store().group().is_some_and(|group| hello.former_groups.contains(&group));
        // A member that was removed decides nothing, nor does a copy of one that still runs in the group.
        if has_left && self.is_in_group(id) && self.links().get(id).is_none() {
            if let Err(error) = self.store().give_up_group(hello.id).await {
                tracing::warn!(%error, "failed to record that the raft group was given up; retrying");
            }
            return Err(ConnectFailure::Recovered.into());
        }
        if self.was_recovered_by_earlier_release(hello) {
            self.store().on_rejected(hello.id, IdentityRejection::Outdated);
            return Err(ConnectFailure::RefusesThisMember.into());
        }
        Ok(())
    }

    /// Releases before 0.8.0 did not record the former group, so a member's id and address must do. A restored
    /// node can have both, so this withdraws only a member that has had no quorum since its start.
    fn was_recovered_by_earlier_release(&self, hello: &PeerHello) -> bool {
        let members = self.store().status().members;
        let address = to_raft_address(&hello.address);
        self.is_foreign(hello.group())
            && hello.former_groups.is_empty()
            && !hello.is_given_up
            // Standalone nodes all have the same id, so a reinstalled machine can have that of a member.
            && !hello.is_founder
            && members.iter().any(|member| member.id == hello.id && member.address == address)
            && *self.store().join_state().borrow() != JoinState::CaughtUp
    }
}
