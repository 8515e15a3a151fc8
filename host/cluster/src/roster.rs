//! The member list as displayed to operators.

use crate::list::LAST_REFRESH_TIME;
use crate::member::{Member, MemberState};
use arc_swap::ArcSwap;
use muster_base::clock::Clock;
use muster_base::status::{NodeStatus, ServerStatus};
use serde_json::Value;
use std::sync::Arc;

/// Read-only view of the member list, with this node's current status. Cheap to clone.
#[derive(Clone)]
pub struct MemberRoster {
    list: Arc<ArcSwap<Vec<Member>>>,
    status: Arc<NodeStatus>,
    clock: Clock,
}

impl std::fmt::Debug for MemberRoster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemberRoster").field("list", &self.list).finish_non_exhaustive()
    }
}

impl MemberRoster {
    /// Creates a view of `list`, whose first member is this node.
    pub fn new(list: Arc<ArcSwap<Vec<Member>>>, status: Arc<NodeStatus>, clock: Clock) -> Self {
        Self { list, status, clock }
    }

    /// Returns the number of members, including this node.
    pub fn len(&self) -> usize {
        self.list.load().len()
    }

    /// Returns whether the list is empty, which never happens on a running node.
    pub fn is_empty(&self) -> bool {
        self.list.load().is_empty()
    }

    /// Returns this node's `ip:port`.
    pub fn address(&self) -> String {
        self.list.load().first().map(|member| member.address.clone()).unwrap_or_default()
    }

    /// Returns the entry of this node.
    pub fn own_member(&self) -> Option<Member> {
        self.list.load().first().cloned().map(|member| self.with_current_status(member))
    }

    /// Returns the members that match `predicate`, this node first.
    pub fn members(&self, predicate: impl Fn(&Member) -> bool) -> Vec<Member> {
        let list = self.list.load();
        let fresh = list.iter().enumerate().map(|(index, member)| match index {
            0 => self.with_current_status(member.clone()),
            _ => without_stale_leader(member.clone()),
        });
        fresh.filter(predicate).collect()
    }

    fn with_current_status(&self, mut member: Member) -> Member {
        member.state = match self.status.computed() {
            ServerStatus::Starting => MemberState::Starting,
            ServerStatus::Up | ServerStatus::WriteOnly | ServerStatus::ReadOnly => MemberState::Up,
            ServerStatus::Down | ServerStatus::Paused => MemberState::Down,
        };
        member.extend_info.insert(LAST_REFRESH_TIME.into(), self.clock.date().0.into());
        member
    }
}

/// Removes the leader from the last report of an unresponsive member, which may have named itself.
fn without_stale_leader(mut member: Member) -> Member {
    if matches!(member.state, MemberState::Suspicious | MemberState::Down)
        && let Some(raft) = member.extend_info.get_mut("raftMetaData")
        && let Some(Value::Object(groups)) = raft.get_mut("metaDataMap")
    {
        for group in groups.values_mut().filter_map(Value::as_object_mut) {
            group.remove("leader");
        }
    }
    member
}
