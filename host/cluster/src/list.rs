//! The published member list: this node first, then the members of the lookup and of the Raft group.

use crate::member::{Member, MemberState};
use arc_swap::ArcSwap;
use muster_core::Millis;
use muster_core::cluster::NodeId;
use muster_core::cluster::members::Peer;
use muster_core::verdicts::plugin::FoundMember;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Key in `extendInfo` for the date of a member's last report.
pub(super) const LAST_REFRESH_TIME: &str = "lastRefreshTime";

/// The member list. Cheap to clone; readers of [`MemberList::list`] see every change.
#[derive(Clone, Debug)]
pub struct MemberList {
    list: Arc<ArcSwap<Vec<Member>>>,
    own_member: Arc<Mutex<Member>>,
    /// Locked after `own_member`.
    listing: Arc<Mutex<Listing>>,
}

/// The inputs from which the other members are derived.
#[derive(Debug, Default)]
struct Listing {
    /// The last result of the lookup.
    found: Vec<Member>,
    /// Those of its addresses that lead to this node, although it does not advertise them.
    aliases: BTreeSet<String>,
    /// The addresses after the last merge with the Raft group. Only the next merge removes one, so that
    /// readers never miss a member that a new result omits.
    merged: BTreeSet<String>,
}

impl MemberList {
    /// Creates a list with only this node, in the starting state.
    pub fn new(host: &str, port: u16) -> Self {
        let this = Member::new(host, port, MemberState::Starting);
        let list = Arc::new(ArcSwap::from_pointee(vec![this.clone()]));
        Self { list, own_member: Arc::new(Mutex::new(this)), listing: Arc::default() }
    }

    /// Returns the shared list for readers.
    pub fn list(&self) -> Arc<ArcSwap<Vec<Member>>> {
        self.list.clone()
    }

    /// Marks this node as serving.
    pub fn mark_ready(&self) {
        self.update_own(|this| this.state = MemberState::Up);
    }

    /// Sets an `extendInfo` entry of this node.
    pub fn set_info(&self, key: &str, value: serde_json::Value) {
        self.update_own(|this| drop(this.extend_info.insert(key.to_owned(), value)));
    }

    /// Sets the id of this node.
    pub fn set_id(&self, id: NodeId) {
        self.update_own(|this| this.id = Some(id));
    }

    fn update_own(&self, change: impl FnOnce(&mut Member)) {
        let mut this = self.lock_own_member();
        change(&mut this);
        let list = self.list.load();
        if list[0] != *this {
            let mut members = Vec::clone(&list);
            members[0] = this.clone();
            self.list.store(Arc::new(members));
        }
    }

    /// Records whether the listed `address` leads to this node, and so is not another member. Returns whether
    /// that is a change.
    pub(super) fn set_alias(&self, address: &str, is_alias: bool) -> bool {
        let this = self.lock_own_member();
        let mut listing = self.lock_listing();
        let changed = if is_alias && listing.found.iter().any(|member| member.address == address) {
            listing.aliases.insert(address.to_owned())
        } else {
            listing.aliases.remove(address)
        };
        if changed {
            self.publish(self.members_of(&this, &listing));
        }
        changed
    }

    /// Returns the listed addresses that lead to this node, although it does not advertise them.
    pub(super) fn aliases(&self) -> BTreeSet<String> {
        self.lock_listing().aliases.clone()
    }

    /// Returns the addresses that the lookup names.
    pub(super) fn listed_addresses(&self) -> BTreeSet<String> {
        self.lock_listing().found.iter().map(|member| member.address.clone()).collect()
    }

    /// Returns whether the lookup names `address`.
    pub(super) fn is_listed(&self, address: &str) -> bool {
        self.lock_listing().found.iter().any(|member| member.address == address)
    }

    /// Replaces the result of the lookup. Remaining members keep their state.
    ///
    /// Returns whether the result included this node, which stays a member either way.
    pub fn replace_from_lookup(&self, found: &[FoundMember]) -> bool {
        let this = self.lock_own_member();
        let mut listing = self.lock_listing();
        let found: Vec<Member> = found.iter().map(|item| to_member(item, this.port)).collect();
        let is_listed = |address: &String| found.iter().any(|member| member.address == *address);
        listing.aliases.retain(is_listed);
        let includes_self = is_listed(&this.address) || !listing.aliases.is_empty();
        listing.found = found;
        self.publish(self.members_of(&this, &listing));
        includes_self
    }

    fn members_of(&self, this: &Member, listing: &Listing) -> Vec<Member> {
        let list = self.list.load();
        let known: BTreeMap<&String, &Member> = list.iter().map(|member| (&member.address, member)).collect();
        let mut seen: BTreeSet<&String> = listing.aliases.iter().chain([&this.address]).collect();
        let mut members = vec![this.clone()];
        for found in listing.found.iter().filter(|member| seen.insert(&member.address)) {
            let mut member = known.get(&found.address).copied().unwrap_or(found).clone();
            if std::mem::take(&mut member.is_omitted) {
                // Adds the lookup's metadata. The member's own reports take precedence.
                member.extend_info =
                    found.extend_info.clone().into_iter().chain(member.extend_info).collect();
            }
            members.push(member);
        }
        for address in listing.merged.iter().filter(|address| !seen.contains(address)) {
            let member = known.get(address).copied().cloned().or_else(|| member_at(address));
            members.extend(member.map(|member| Member { is_omitted: true, ..member }));
        }
        members[1..].sort_by(|a, b| a.address.cmp(&b.address));
        members
    }

    fn publish(&self, members: Vec<Member>) {
        if **self.list.load() != members {
            self.list.store(Arc::new(members));
        }
    }

    /// Returns the number of members in `found` other than this node.
    pub fn count_others(&self, found: &[FoundMember]) -> usize {
        let (own_address, port) = {
            let this = self.lock_own_member();
            (this.address.clone(), this.port)
        };
        let listed: BTreeSet<String> = found.iter().map(|item| to_member(item, port).address).collect();
        let aliases = self.aliases();
        listed.iter().filter(|address| **address != own_address && !aliases.contains(*address)).count()
    }

    /// Publishes the other members, with their states and reported metadata.
    pub fn update(
        &self,
        peers: &BTreeMap<String, Peer>,
        info: &BTreeMap<&str, &BTreeMap<String, serde_json::Value>>,
    ) {
        let this = self.lock_own_member();
        let mut listing = self.lock_listing();
        listing.merged = peers.keys().cloned().collect();
        let mut members = self.members_of(&this, &listing);
        for member in &mut members[1..] {
            let Some(peer) = peers.get(&member.address) else { continue };
            member.state = peer.state;
            member.fail_access_cnt = peer.failures;
            member.id = peer.id;
            if let Some(info) = info.get(member.address.as_str()) {
                // It may have restarted without hooks.
                member.extend_info.remove(crate::member::HOOKS_INFO);
                member.extend_info.extend(info.iter().map(|(key, value)| (key.clone(), value.clone())));
            }
        }
        self.publish(members);
    }

    /// Records that a report of the member at `address` arrived at `date`.
    pub(super) fn record_report(&self, address: &str, date: Millis) {
        let _writing = self.lock_own_member();
        let mut members = Vec::clone(&self.list.load());
        if let Some(member) = members[1..].iter_mut().find(|member| member.address == address) {
            member.extend_info.insert(LAST_REFRESH_TIME.into(), date.0.into());
            self.list.store(Arc::new(members));
        }
    }

    fn lock_listing(&self) -> parking_lot::MutexGuard<'_, Listing> {
        self.listing.lock()
    }

    fn lock_own_member(&self) -> parking_lot::MutexGuard<'_, Member> {
        self.own_member.lock()
    }
}

fn member_at(address: &str) -> Option<Member> {
    let (host, port) = address.rsplit_once(':')?;
    Some(Member::new(host, port.parse().ok()?, MemberState::Up))
}

fn to_member(found: &FoundMember, main_port: u16) -> Member {
    let mut member = Member::new(&found.address, found.port.unwrap_or(main_port), MemberState::Up);
    let extra = found.metadata.iter().map(|(key, value)| (key.clone(), value.clone().into()));
    member.extend_info.extend(extra);
    member
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found_member(address: &str, port: Option<u16>) -> FoundMember {
        FoundMember { address: address.into(), port, metadata: vec![("site".into(), "a".into())] }
    }

    fn addresses(members: &MemberList) -> Vec<String> {
        members.list().load().iter().map(|member| member.address.clone()).collect()
    }

    #[test]
    fn this_node_is_always_listed_first() {
        let members = MemberList::new("10.0.0.2", 8848);
        assert!(!members.replace_from_lookup(&[
            found_member("10.0.0.3", None),
            found_member("10.0.0.1", Some(9000)),
            found_member("10.0.0.3", None)
        ]));
        assert_eq!(addresses(&members), ["10.0.0.2:8848", "10.0.0.1:9000", "10.0.0.3:8848"]);
        assert!(members.replace_from_lookup(&[found_member("10.0.0.2", None)]));
        assert_eq!(addresses(&members), ["10.0.0.2:8848"]);
    }

    #[test]
    fn only_a_merge_removes_a_member_that_the_lookup_omits() {
        let members = MemberList::new("n1", 8848);
        members.replace_from_lookup(&[found_member("n2", None)]);
        let peer = Peer { state: MemberState::Up, failures: 0, id: Some(NodeId(2)), is_withdrawn: false };
        members.update(&[("n2:8848".to_owned(), peer)].into(), &BTreeMap::new());
        members.replace_from_lookup(&[found_member("n1", None)]);
        let kept = members.list().load()[1].clone();
        assert!(kept.is_omitted && kept.id == Some(NodeId(2)));
        members.update(&BTreeMap::new(), &BTreeMap::new());
        assert_eq!(addresses(&members), ["n1:8848"]);
    }

    #[test]
    fn alias_is_not_listed_as_another_member() {
        let members = MemberList::new("127.0.0.1", 8848);
        let listed = [found_member("localhost", Some(8848)), found_member("localhost", Some(8849))];
        assert!(!members.replace_from_lookup(&listed));
        assert_eq!(addresses(&members).len(), 3);
        assert!(members.set_alias("localhost:8848", true));
        assert_eq!(addresses(&members), ["127.0.0.1:8848", "localhost:8849"]);
        assert!(members.replace_from_lookup(&listed));
        assert_eq!((addresses(&members).len(), members.count_others(&listed)), (2, 1));
    }

    #[test]
    fn alias_ends_when_withdrawn_or_no_longer_listed() {
        let members = MemberList::new("n1", 8848);
        let listed = [found_member("n2", None)];
        members.replace_from_lookup(&listed);
        assert!(members.set_alias("n2:8848", true) && members.set_alias("n2:8848", false));
        assert_eq!(addresses(&members), ["n1:8848", "n2:8848"]);

        members.set_alias("n2:8848", true);
        members.replace_from_lookup(&[found_member("n3", None)]);
        assert!(!members.set_alias("n2:8848", true), "the result of a dial that was in progress");
        members.replace_from_lookup(&listed);
        assert_eq!(addresses(&members), ["n1:8848", "n2:8848"]);
    }

    #[test]
    fn this_node_is_starting_until_marked_ready() {
        let members = MemberList::new("10.0.0.2", 8848);
        members.replace_from_lookup(&[found_member("10.0.0.3", None)]);
        let states = || members.list().load().iter().map(|member| member.state).collect::<Vec<_>>();
        assert_eq!(states(), [MemberState::Starting, MemberState::Up]);
        members.mark_ready();
        assert_eq!(states(), [MemberState::Up, MemberState::Up]);
        assert_eq!(members.list().load()[1].extend_info["site"], "a");
    }
}
