//! The effect that the result of a lookup would have on the member list.

use crate::plugin::member_address;
use muster_api::lookup::LookupChange;
use muster_cluster::MemberList;
use muster_cluster::member::{Member, MemberState};
use muster_core::verdicts::plugin::FoundMember;
use std::collections::BTreeSet;
use std::net::Ipv6Addr;

/// Compares `found` with the current list. IPv6 members are kept if the result may lack them.
pub(crate) fn member_change(members: &MemberList, found: &[FoundMember], lacks_ipv6: bool) -> LookupChange {
    let list = members.list().load_full();
    let Some((this, current)) = list.split_first() else { return LookupChange::default() };
    let is_other = |item: &&FoundMember| members.count_others(std::slice::from_ref(item)) > 0;
    let (others, own): (Vec<_>, Vec<_>) = found.iter().partition(is_other);
    let others: BTreeSet<_> = others.into_iter().map(|item| member_address(item, this.port)).collect();
    let is_kept = |member: &Member| {
        others.contains(&member.address) || (lacks_ipv6 && member.ip.parse::<Ipv6Addr>().is_ok())
    };
    let dropped = current.iter().filter(|member| !is_kept(member));
    // A member that was never reached is listed as up too, but has no id.
    let up = dropped.clone().filter(|member| member.state == MemberState::Up && member.id.is_some());
    let is_new = |address: &&String| current.iter().all(|member| member.address != **address);
    LookupChange {
        added: others.iter().filter(is_new).cloned().collect(),
        dropped: dropped.map(|member| member.address.clone()).collect(),
        dropped_up: up.map(|member| member.address.clone()).collect(),
        includes_self: !own.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_compares_addresses_and_ports_and_ignores_this_node() {
        let found = |address: &str, port| FoundMember { address: address.into(), port, metadata: Vec::new() };
        let members = MemberList::new("n1", 8848);
        members.replace_from_lookup(&[found("n2", None), found("n3", None), found("fd00::1", None)]);
        let new = [found("n1", None), found("n2", Some(8848)), found("n3", Some(9848))];
        let change = member_change(&members, &new, true);
        assert_eq!((change.added, change.dropped), (vec!["n3:9848".to_owned()], vec!["n3:8848".to_owned()]));
        assert!(change.includes_self && change.dropped_up.is_empty(), "n3 was never reached");
        let change = member_change(&members, &new[1..], false);
        assert!(!change.includes_self && change.dropped == ["fd00::1:8848", "n3:8848"]);
    }
}
