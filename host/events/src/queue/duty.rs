//! Decides which member delivers the events of a hook.

use muster_cluster::member::{HOOKS_INFO, Member, MemberState};
use muster_core::cluster::{NodeId, owner};
use std::collections::{BTreeMap, BTreeSet};

/// The serving members that have a hook, in order of precedence.
#[derive(Debug, Default)]
pub(super) struct Deliverers(Vec<Deliverer>);

#[derive(Debug)]
struct Deliverer {
    id: NodeId,
    address: String,
    is_local: bool,
    is_suspicious: bool,
}

impl Deliverers {
    /// Ranks `members`, the first of which is this node. The others count only if they report the hook,
    /// since they may have other settings or run an older release, and unless they have left.
    pub(super) fn new(hook: &str, members: &[Member], left: &BTreeSet<NodeId>) -> Self {
        let has_hook = |member: &Member| {
            let names = member.extend_info.get(HOOKS_INFO).and_then(|names| names.as_array());
            member.state.is_serving()
                && member.id.is_some_and(|id| !left.contains(&id))
                && names.is_some_and(|names| names.iter().any(|name| name == hook))
        };
        let candidates = members.iter().enumerate().filter(|(index, member)| *index == 0 || has_hook(member));
        let mut by_id: BTreeMap<_, _> = candidates
            .filter_map(|(index, member)| {
                let id = member.id?;
                let address = member.address.clone();
                let is_suspicious = member.state == MemberState::Suspicious;
                Some((id, Deliverer { id, address, is_local: index == 0, is_suspicious }))
            })
            .collect();
        let ranked = owner::ranked(&by_id.keys().copied().collect(), hook);
        Self(ranked.iter().filter_map(|id| by_id.remove(id)).collect())
    }

    /// Returns the first member whose id and address are not skipped, or `None` if that is this node.
    pub(super) fn first_other(&self, skip: impl Fn(NodeId, &str) -> bool) -> Option<NodeId> {
        let first = self.0.iter().find(|member| member.is_local || !skip(member.id, &member.address))?;
        (!first.is_local).then_some(first.id)
    }

    /// Returns the other members, in order.
    pub(super) fn others(&self) -> impl Iterator<Item = NodeId> {
        self.0.iter().filter(|member| !member.is_local).map(|member| member.id)
    }

    pub(super) fn is_local_first(&self) -> bool {
        self.0.first().is_none_or(|member| member.is_local)
    }

    pub(super) fn contains(&self, id: NodeId) -> bool {
        self.0.iter().any(|member| member.id == id)
    }

    pub(super) fn is_up(&self, id: NodeId) -> bool {
        self.0.iter().any(|member| member.id == id && !member.is_suspicious)
    }
}
