//! Keeps a copy of a member's data directory from passing as that member at a new address.
//!
//! The copy has the member's identity, and knows the addresses of its group. Only a lookup tells the two
//! apart, so an address that the group does not record counts only if one side's lookup names the other.
//! The address may be recorded for any member, since members can swap addresses.
//!
//! A node that fails this test is refused before its identity is verified. A lagging member may have missed a
//! move, so it also accepts the addresses that the groups of its peers record.

use super::group::{reported_raft_addresses, to_raft_address};
use super::hub::ClusterHub;
use super::secure::PeerHello;

impl ClusterHub {
    /// Returns whether this node is a member at an address that its own group does not record.
    pub(super) fn has_unrecorded_address(&self) -> bool {
        let status = self.store().status();
        let address = to_raft_address(&self.options().address);
        status.members.iter().any(|member| member.id == status.node_id)
            && status.members.iter().all(|member| member.address != address)
    }

    /// Returns whether a lookup or the group vouches for the node that has dialed this one.
    ///
    /// If this node lists it under another name, this node's own dial connects the two.
    pub(super) fn is_vouched_for(&self, hello: &PeerHello) -> bool {
        !hello.is_unlisted_dial
            || self.options().members.is_listed(&hello.address)
            || self.is_recorded(&to_raft_address(&hello.address))
    }

    /// The reports of other members count too: this node may have missed the leader's admission or move.
    fn is_recorded(&self, address: &str) -> bool {
        if self.store().status().members.iter().any(|member| member.address == address) {
            return true;
        }
        let group = self.store().group();
        let state = self.state();
        let reports = state.reports.values().filter(|report| report.group == group);
        reports.flat_map(reported_raft_addresses).any(|recorded| recorded == address)
    }
}
