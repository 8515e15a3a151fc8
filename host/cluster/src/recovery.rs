//! Lets an operator's recovery stand against the group that it has given up.
//!
//! The members of the new group ignore that group, whose members withdraw for good when they find one of
//! them. Only a member's own dial counts: a recovered copy of its data, such as a test cluster, may list the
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
        let was_left = hello
            .group()
            .is_some_and(|group| self.store().former_groups().iter().any(|former| former.group == group));
        was_left || (hello.is_given_up && self.is_foreign(hello.group()))
    }

    /// Stores the former groups that the other members report, so that the recovery outlasts the recovered
    /// node and its disk.
    pub(super) async fn learn_former_groups(&self) {
        let group = self.store().group();
        let reported: Vec<_> = {
            let state = self.state();
            let reports = state.reports.values().filter(|report| group.is_some() && report.group == group);
            reports.map(|report| report.former_groups.clone()).collect()
        };
        for groups in reported {
            if let Err(error) = self.store().add_former_groups(groups).await {
                tracing::debug!(%error, "failed to store the former raft groups; retrying");
            }
        }
    }

    /// Withdraws this node and fails if its group was given up for that of the dialled node.
    pub(super) async fn ensure_not_recovered(&self, hello: &PeerHello) -> Result<(), DialError> {
        let own = hello.former_groups.iter().filter(|former| Some(former.group) == self.store().group());
        // A member that was removed decides nothing, nor does a copy of one that still runs in the group.
        let has_left = |id: &NodeId| self.is_in_group(*id) && self.links().get(*id).is_none();
        if let Some(recovered) = own.map(|former| NodeId(former.by)).find(has_left) {
            if let Err(error) = self.store().give_up_group(recovered.0).await {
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

    /// Releases before 0.8.0 did not record the former group, so a member's id and address must do. A
    /// restored node can have both, so this withdraws only a member that has had no quorum since its start.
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
