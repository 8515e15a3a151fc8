//! Decides which member delivers the events of a hook.

use muster_base::member::{HOOKS_INFO, Member, MemberState};
use muster_core::cluster::{NodeId, owner};
use muster_core::events::{Event, Subject};
use std::collections::BTreeMap;

/// The serving members that have a hook, in order of precedence.
#[derive(Debug, Default)]
pub(crate) struct Deliverers(Vec<Deliverer>);

#[derive(Debug)]
struct Deliverer {
    id: NodeId,
    address: String,
    is_local: bool,
    is_suspicious: bool,
}

impl Deliverers {
    /// Ranks `members`, the first of which is this node. The others count only if they report the hook,
    /// since they may have other settings or run an older release.
    pub(crate) fn new(hook: &str, members: &[Member]) -> Self {
        let has_hook = |member: &Member| {
            let names = member.extend_info.get(HOOKS_INFO).and_then(|names| names.as_array());
            member.state.is_serving() && names.is_some_and(|names| names.iter().any(|name| name == hook))
        };
        let candidates = members.iter().enumerate().filter(|(index, member)| *index == 0 || has_hook(member));
        let mut by_id: BTreeMap<_, _> = candidates
            .filter_map(|(index, member)| {
                let (id, address) = (member.id?, member.address.clone());
                let is_suspicious = member.state == MemberState::Suspicious;
                Some((id, Deliverer { id, address, is_local: index == 0, is_suspicious }))
            })
            .collect();
        let ranked = owner::ranked(&by_id.keys().copied().collect(), hook);
        Self(ranked.iter().filter_map(|id| by_id.remove(id)).collect())
    }

    /// Returns the other member that delivers `event`, or `None` if this node does. No member sees its own
    /// failure or return, so those events go to the next one.
    pub(crate) fn other_for(&self, event: &Event) -> Option<NodeId> {
        let is_subject = |member: &&Deliverer| matches!(&event.subject, Subject::Member(address) if **address == member.address);
        let first = self.0.iter().find(|member| member.is_local || !is_subject(member))?;
        (!first.is_local).then_some(first.id)
    }

    pub(crate) fn is_local_first(&self) -> bool {
        self.0.first().is_none_or(|member| member.is_local)
    }

    pub(crate) fn contains(&self, id: NodeId) -> bool {
        self.0.iter().any(|member| member.id == id)
    }

    pub(crate) fn is_up(&self, id: NodeId) -> bool {
        self.0.iter().any(|member| member.id == id && !member.is_suspicious)
    }
}
