//! The division of clients among the members.

use crate::base::ids::ClientId;
use crate::cluster::{NodeId, owner};
use std::collections::BTreeSet;

/// The serving members, among which rendezvous hashing divides the clients. Empty on a standalone node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ring {
    /// The id of this node, which is not among `members` while it has withdrawn.
    pub(super) this: Option<NodeId>,
    pub(super) members: BTreeSet<NodeId>,
}

impl Ring {
    /// Returns the member that probes the instances of `client`, and tracks its heartbeats if it sends any.
    pub(super) fn owner(&self, client: &ClientId) -> Option<NodeId> {
        owner::owner(&self.members, client.text())
    }

    /// Returns whether this node is the [`owner`](Self::owner).
    pub(super) fn owns(&self, client: &ClientId) -> bool {
        self.owner(client) == self.this
    }

    /// Returns the members that probe. A `suspected` member is left out long before it is DOWN, since it may
    /// have failed together with many instances. A member that suspects most others is probably the one that
    /// is disconnected.
    pub(super) fn for_checks(&self, suspected: &BTreeSet<NodeId>) -> Self {
        let members = &self.members - suspected;
        if 2 * members.len() > self.members.len() { Self { this: self.this, members } } else { self.clone() }
    }

    /// Returns the ring of a member that probes everything by itself.
    pub(super) fn without_others(&self) -> Self {
        Self { this: self.this, members: &self.members & &self.this.into_iter().collect() }
    }

    /// Returns up to `count` other members, in order of their weight for `client`.
    pub(super) fn others(&self, client: &ClientId, count: usize) -> Vec<NodeId> {
        let ranked = owner::ranked(&self.members, client.text());
        ranked.into_iter().filter(|node| Some(*node) != self.this).take(count).collect()
    }
}
