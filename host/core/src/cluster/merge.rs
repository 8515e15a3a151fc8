//! Merges the Raft group with the lookup's result: the members are those of both.
//!
//! The two are matched by node id, because a lookup may know a member under another name, and the group
//! records a new address only some time after a move.
//!
//! Distro, the division of clients and checks among the members, and the status all use this one list. Only a
//! node that the lookup names is admitted to the Raft group, or can make this node an outsider by rejecting
//! it.

use super::members::{MemberEntries, Peer};
use super::owner::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// Another member of this node's Raft group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    /// Its id.
    pub id: NodeId,
    /// Its address according to the group, which may be stale.
    pub recorded: String,
    /// The address that it reports, while it is connected.
    pub advertised: Option<String>,
}

/// Returns an entry for each `listed` address, and for each member of `group` that none of those leads to.
///
/// `own` has the addresses of this node, and `known` the entries so far. A member that is not connected gets
/// no entry if another node has its address, or if it may be a listed node that has not been reached yet.
pub fn merge(
    own: &BTreeSet<String>,
    listed: &BTreeSet<String>,
    group: &[GroupMember],
    known: &BTreeMap<String, Peer>,
) -> MemberEntries {
    let id_at = |address: &String| known.get(address).and_then(|peer| peer.id);
    let mut entries: MemberEntries = listed.difference(own).map(|address| (address.clone(), None)).collect();
    let located: BTreeSet<NodeId> = entries.keys().filter_map(id_at).collect();
    let mut unidentified: BTreeSet<&String> =
        listed.difference(own).filter(|address| id_at(address).is_none()).collect();

    // Connected members come first: one may have moved to the recorded address of another.
    let mut absent = Vec::new();
    for member in group.iter().filter(|member| !located.contains(&member.id)) {
        let Some(address) = &member.advertised else {
            absent.push(member);
            continue;
        };
        if unidentified.remove(address) || !(own.contains(address) || entries.contains_key(address)) {
            entries.insert(address.clone(), Some(member.id));
        }
    }

    absent.retain(|member| !unidentified.remove(&member.recorded));
    let was_reached = |member: &GroupMember| known.values().any(|peer| peer.id == Some(member.id));
    let may_all_be_listed = absent.iter().filter(|member| !was_reached(member)).count() <= unidentified.len();
    for member in absent {
        if (was_reached(member) || !may_all_be_listed) && !own.contains(&member.recorded) {
            entries.entry(member.recorded.clone()).or_insert(Some(member.id));
        }
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::MemberState;

    /// Merges for the node at `a`, whose group has 2 at `b` and 3 at `c`. Returns `address` or `address=id`.
    fn merged(listed: &str, known: &[(&str, u64)], advertised: [Option<&str>; 2]) -> String {
        let member = |id, recorded: &str, advertised: Option<&str>| GroupMember {
            id: NodeId(id),
            recorded: recorded.into(),
            advertised: advertised.map(str::to_owned),
        };
        let group = [member(2, "b", advertised[0]), member(3, "c", advertised[1])];
        let peer =
            |id| Peer { state: MemberState::Up, failures: 0, id: Some(NodeId(id)), is_withdrawn: false };
        let known = known.iter().map(|(address, id)| ((*address).to_owned(), peer(*id))).collect();
        let listed = listed.split_whitespace().map(str::to_owned).collect();
        let entries = merge(&["a".to_owned()].into(), &listed, &group, &known);
        let describe = |(address, id): (String, Option<NodeId>)| match id {
            Some(id) => format!("{address}={id}"),
            None => address,
        };
        entries.into_iter().map(describe).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_lookup_adds_members_but_removes_none_of_the_group() {
        assert_eq!(merged("", &[], [None; 2]), "b=2 c=3");
        assert_eq!(merged("a b", &[], [None; 2]), "b c=3");
        assert_eq!(merged("a b c d", &[], [None; 2]), "b c d");
        assert_eq!(merged("a b d", &[("b", 2), ("c", 3)], [Some("b"), None]), "b c=3 d");
        assert_eq!(merged("x y", &[], [Some("b"), Some("c")]), "b=2 c=3 x y");
    }

    #[test]
    fn a_node_outside_the_group_is_a_member_only_while_it_is_listed() {
        assert_eq!(merged("b c", &[("b", 2), ("c", 3), ("d", 4)], [None; 2]), "b c");
        assert_eq!(merged("b", &[("b", 2), ("c", 9)], [None; 2]), "b c=3");
    }

    #[test]
    fn a_member_that_is_listed_under_another_name_has_one_entry() {
        assert_eq!(merged("x y", &[("x", 2), ("y", 3)], [Some("b"), None]), "x y");
        assert_eq!(merged("x y", &[("x", 2)], [Some("b"), None]), "x y");
        assert_eq!(merged("b y", &[("x", 2), ("y", 3)], [Some("b"), None]), "b=2 y");
    }

    #[test]
    fn a_connected_member_is_where_it_says() {
        let known = [("b", 2), ("c", 3)];
        assert_eq!(merged("", &known, [Some("d"), None]), "c=3 d=2");
        assert_eq!(merged("", &known, [Some("c"), Some("b")]), "b=3 c=2");
        assert_eq!(merged("", &known, [None, Some("b")]), "b=3");
    }

    #[test]
    fn a_replaced_member_does_not_take_its_address_back() {
        for lingering in [None, Some("c")] {
            assert_eq!(merged("b c", &[("b", 2), ("c", 9)], [None, lingering]), "b c");
        }
    }
}
