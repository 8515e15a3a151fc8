//! Applies [`merge`] to the hub: the members are the Raft group plus those that the lookup names.

use super::hub::{ClusterHub, HubState};
use crate::member::RAFT_OFFSET;
use muster_core::cluster::NodeId;
use muster_core::cluster::merge::{GroupMember, merge};

impl ClusterHub {
    /// Returns the other members of the Raft group, including learners.
    pub(super) fn group_members(&self) -> Vec<GroupMember> {
        let status = self.store().status();
        let own = &self.options().address;
        let this = status.members.iter().find(|member| member.id == status.node_id);
        let others = status.members.iter().filter(|member| member.id != status.node_id);
        let members = others.map(|member| {
            let id = NodeId(member.id);
            // If this node has moved to the member's address, the two may have swapped.
            let is_displaced = to_main_address(&member.address, own) == *own;
            let record = this.filter(|_| is_displaced).unwrap_or(member);
            GroupMember {
                id,
                recorded: to_main_address(&record.address, own),
                advertised: self.links().get(id).and_then(|link| link.address.get().cloned()),
            }
        });
        members.collect()
    }

    /// Returns whether `id` is another member of the Raft group.
    pub(super) fn is_in_group(&self, id: NodeId) -> bool {
        self.group_members().iter().any(|member| member.id == id)
    }

    /// Updates the entries of `state`. Returns the addresses that a connected member has just got.
    pub(super) fn merge_members(&self, state: &mut HubState, group: &[GroupMember]) -> Vec<String> {
        let list = &self.options().members;
        let mut own = list.aliases();
        own.insert(self.options().address.clone());
        let entries = merge(&own, &list.listed_addresses(), group, state.members.peers());
        let mut assigned = Vec::new();
        for (address, id) in entries.iter().filter_map(|(address, id)| Some((address, (*id)?))) {
            let previous = state.attempts.entry(address.clone()).or_default().id.replace(id);
            if previous != Some(id) || !state.members.peers().contains_key(address) {
                state.reports.remove(address);
                assigned.extend(self.links().get(id).map(|_| address.clone()));
            }
        }
        state.members.set_entries(&entries);
        state.reports.retain(|address, _| entries.contains_key(address));
        state.attempts.retain(|address, _| {
            let is_recorded = group.iter().any(|member| member.recorded == *address);
            is_recorded || entries.contains_key(address) || own.contains(address)
        });
        assigned
    }

    /// Records that the node `id` advertises `address`. Returns whether that is its entry.
    ///
    /// Only the lookup can give an entry to another node: a stranger may have got a lost member's address.
    pub(super) fn claim_entry(&self, state: &mut HubState, address: &str, id: NodeId) -> bool {
        if !state.members.peers().contains_key(address) {
            return false;
        }
        let attempt = state.attempts.entry(address.to_owned()).or_default();
        if self.options().members.is_listed(address) {
            attempt.id = Some(id);
        }
        attempt.id == Some(id)
    }
}

/// Converts a displayed Raft address back to the main address.
///
/// A main port up to [`RAFT_OFFSET`] is displayed unchanged. That is assumed if the node at `own` has it too.
fn to_main_address(address: &str, own: &str) -> String {
    let split = |address| str::rsplit_once(address, ':');
    let main = split(address).and_then(|(host, text)| {
        let port: u16 = text.parse().ok()?;
        let is_unchanged = port <= RAFT_OFFSET && split(own).is_some_and(|(_, own)| own == text);
        port.checked_add(RAFT_OFFSET).filter(|_| !is_unchanged).map(|port| format!("{host}:{port}"))
    });
    main.unwrap_or_else(|| address.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::to_raft_address;

    #[test]
    fn main_address_is_recovered_from_the_raft_address() {
        for (main, own) in
            [("b:8848", "a:7848"), ("::1:8848", "a:80"), ("b:80", "a:80"), ("b:1080", "a:1080")]
        {
            assert_eq!(to_main_address(&to_raft_address(main), own), main);
        }
    }
}
