//! The network of the scripted scenarios: a test advances its clock, and delivers or drops its messages.

use muster_core::cluster::{DistroMessage, MemberView, NodeId};
use muster_core::naming::{BackgroundWrite, Effect, GroupRole, Naming, WriteKind};
use muster_core::{Millis, ServiceKey};
use std::collections::{BTreeSet, VecDeque};

/// A scenario's record of the effects of one node.
pub(crate) trait Lists: Default {
    fn record(&mut self, effect: Effect);
}

pub(crate) struct Network<const NODES: usize, L> {
    pub(crate) now: Millis,
    /// The lead of each node's clock.
    pub(crate) skew: [Millis; NODES],
    /// The time for which each node was stalled.
    pub(crate) stalled: [Millis; NODES],
    pub(crate) nodes: [Naming; NODES],
    pub(crate) lists: [L; NODES],
    /// Messages in flight with their sender and receiver, in order.
    pub(crate) wire: VecDeque<(usize, usize, DistroMessage)>,
    /// Broken links, as sender and receiver.
    pub(crate) broken: BTreeSet<(usize, usize)>,
    /// The number of inquiries that have left the wire, including lost ones.
    pub(crate) inquiries: usize,
}

pub(crate) fn orders() -> ServiceKey {
    ServiceKey::new("", "", "orders")
}

pub(crate) const fn id(node: usize) -> NodeId {
    NodeId(node as u64 + 1)
}

impl<const NODES: usize, L: Lists> Network<NODES, L> {
    /// Returns nodes that have neither a view of each other nor any data.
    pub(crate) fn joined() -> Self {
        let mut network = Self {
            now: Millis(1_700_000_000_000),
            skew: [Millis(0); NODES],
            stalled: [Millis(0); NODES],
            nodes: std::array::from_fn(|_| Naming::default()),
            lists: std::array::from_fn(|_| L::default()),
            wire: VecDeque::new(),
            broken: BTreeSet::new(),
            inquiries: 0,
        };
        (0..NODES).for_each(|node| network.nodes[node].join(id(node)));
        network
    }

    /// Replaces a node with an empty one. Its published lists stay.
    pub(crate) fn replace(&mut self, node: usize) {
        self.nodes[node] = Naming::default();
        self.nodes[node].join(id(node));
    }

    /// Runs `work` on one node, and puts its messages on the wire.
    pub(crate) fn step<T>(&mut self, node: usize, work: impl FnOnce(&mut Naming, Millis) -> T) -> T {
        let wall_time = self.now + self.skew[node];
        let uptime = wall_time - self.stalled[node];
        self.nodes[node].set_wall_time(uptime, wall_time);
        let result = work(&mut self.nodes[node], uptime);
        for effect in self.nodes[node].take_effects(uptime) {
            match effect {
                Effect::Send { to, message } => self.wire.push_back((node, to.0 as usize - 1, *message)),
                other => self.lists[node].record(other),
            }
        }
        result
    }

    /// Takes a batch of each kind from a node, and ends it. The first node leads.
    pub(crate) fn take_writes(&mut self, node: usize) -> Vec<BackgroundWrite> {
        let role = GroupRole { is_leader: node == 0 };
        let mut writes = Vec::new();
        for kind in WriteKind::ALL {
            writes.extend(self.step(node, |naming, now| naming.take_writes(now, kind, role)));
            self.step(node, |naming, now| naming.finish_writes(now, kind, true));
        }
        writes
    }

    /// Tells a node which of the others serve.
    pub(crate) fn set_view(&mut self, node: usize, is_serving: impl Fn(usize) -> bool) {
        let others = (0..NODES).filter(|other| *other != node);
        let others = others.map(|other| (id(other), is_serving(other))).collect();
        self.step(node, |naming, now| {
            naming.set_view(now, MemberView { suspected: BTreeSet::new(), others })
        });
    }

    /// Delivers the oldest message, unless it is `lost` or its link is broken. Returns whether there was one.
    pub(crate) fn deliver_next(&mut self, lost: impl Fn(usize, &DistroMessage) -> bool) -> bool {
        let Some((from, to, message)) = self.wire.pop_front() else { return false };
        self.inquiries += usize::from(matches!(message, DistroMessage::Renew { inquiry: Some(_), .. }));
        if !lost(from, &message) && !self.broken.contains(&(from, to)) {
            self.step(to, |naming, now| naming.receive(now, id(from), message));
        }
        true
    }
}
