//! Sends a member the records that it lacks, such as those that anti-entropy has found.
//!
//! A member's own writes leave in order, so a new registration precedes the removal of the connection that it
//! replaces. Repairs have no such order, because anti-entropy compares each writer separately.
//!
//! For example, member A crashes, and its client 10.0.0.2 registers again at member B, which reaches only C.
//! B removes the old connection. D finds that removal at C when it compares A's writes, but would find the
//! new registration only once B seems down too. Meanwhile D would list neither. So a removal is sent after
//! what its author has registered in the same service.

use super::Distro;
use crate::base::ids::ClientId;
use crate::cluster::{NodeId, PublicationKey, RemovalReason};
use crate::naming::Naming;
use std::collections::BTreeSet;

impl Distro {
    /// Has the latest version of a publication sent to `peer` at the end of this step.
    pub(super) fn repair(&mut self, peer: NodeId, key: PublicationKey) {
        self.repairs.push((peer, key));
    }

    /// Returns the member that has removed a connection's publication, if another client may have replaced
    /// it.
    fn remover_of(&self, key: &PublicationKey) -> Option<NodeId> {
        let entry = self.ledger.get(key).filter(|_| matches!(key.client, ClientId::Connection(_)))?;
        (entry.removed == Some(RemovalReason::Expired)).then_some(entry.version.node)
    }
}

impl Naming {
    /// Moves the repairs of this step to the outboxes.
    pub(super) fn queue_repairs(&mut self) {
        let Some(distro) = &mut self.distro else { return };
        // A crash leaves many removals in one service, which is searched only once for them.
        let mut searched = BTreeSet::new();
        for (peer, key) in std::mem::take(&mut distro.repairs) {
            let remover = distro.remover_of(&key);
            let Some(outbox) = distro.outboxes.get_mut(&peer) else { continue };
            if let Some(remover) = remover.filter(|remover| *remover != peer)
                && searched.insert((peer, remover, key.service.clone()))
                && let Some(service) = self.registry.services.get(&key.service)
            {
                let live = service.sorted().map(|(client, _)| PublicationKey::new(client, &key.service));
                let is_from_remover = |other: &PublicationKey| {
                    distro.ledger.get(other).is_some_and(|entry| entry.version.node == remover)
                };
                live.filter(is_from_remover).for_each(|other| outbox.add(other));
            }
            outbox.add(key);
        }
    }
}
