//! Liveness inquiries: before a member expires a client, it asks whether another member receives its
//! heartbeats.
//!
//! Each member relays an inquiry once and relays the responses back, so a single broken link hides no client
//! (the indirect probe of SWIM). Only overdue clients are queried, so a healthy cluster sends no inquiries.

use crate::base::ids::ClientId;
use crate::base::time::Millis;
use crate::cluster::message::{LivenessInquiry, MAX_KEYS};
use crate::cluster::{DistroMessage, NodeId, PublicationKey};
use crate::naming::Naming;
use crate::naming::last_contact::ContactSource;

impl Naming {
    /// Queues an inquiry about a publication that has been silent for `silent`.
    /// It is sent at the end of the tick.
    pub(in crate::naming) fn inquire(&mut self, key: PublicationKey, silent: Millis) {
        if let Some(distro) = &mut self.distro {
            distro.inquiries.push((key, silent));
        }
    }

    /// Returns whether there are other members.
    pub(in crate::naming) fn has_peers(&self) -> bool {
        self.distro.as_ref().is_some_and(|distro| !distro.view.others.is_empty())
    }

    /// Returns whether another member is down or has withdrawn.
    pub(in crate::naming) fn has_absent_peer(&self) -> bool {
        self.distro.as_ref().is_some_and(|distro| distro.view.others.values().any(|is_serving| !is_serving))
    }

    pub(in crate::naming) fn send_inquiries(&mut self) {
        let Some(distro) = &mut self.distro else { return };
        let originator = distro.id;
        for silent in std::mem::take(&mut distro.inquiries).chunks(MAX_KEYS) {
            self.broadcast_inquiry(&LivenessInquiry { originator, silent: silent.to_vec() });
        }
    }

    /// Includes members that seem down: the view lags behind a link that has recovered.
    fn broadcast_inquiry(&mut self, inquiry: &LivenessInquiry) {
        let Some(distro) = &self.distro else { return };
        let peers: Vec<NodeId> = distro.view.others.keys().copied().collect();
        for peer in peers.into_iter().filter(|peer| *peer != inquiry.originator) {
            self.send(
                peer,
                DistroMessage::Renew {
                    heartbeats: Vec::new(),
                    inquiry: Some(inquiry.clone()),
                    relay_to: None,
                },
            );
        }
    }

    /// Reports the clients for which this node has a newer heartbeat than the originator, and relays the
    /// inquiry if it came directly.
    pub(super) fn handle_inquiry(&mut self, now: Millis, from: NodeId, inquiry: &LivenessInquiry) {
        let is_direct = from == inquiry.originator;
        let newer = |(key, silent): &(PublicationKey, Millis)| {
            self.local_silence(now, key)
                .filter(|local_silence| local_silence < silent)
                .map(|local_silence| (key.clone(), local_silence))
        };
        let heartbeats: Vec<_> = inquiry.silent.iter().filter_map(newer).collect();
        if !heartbeats.is_empty() {
            let relay_to = (!is_direct).then_some(inquiry.originator);
            self.send(from, DistroMessage::Renew { heartbeats, inquiry: None, relay_to });
        }
        if is_direct {
            self.broadcast_inquiry(inquiry);
        }
    }

    /// Returns the time since the client last contacted this node; zero for an open connection.
    ///
    /// Relayed heartbeats do not count. Each hop makes one look newer, so members could keep a dead client
    /// alive between them.
    fn local_silence(&self, now: Millis, key: &PublicationKey) -> Option<Millis> {
        let beat = self.registry.find(&key.client, &key.service)?.beat;
        match key.client {
            ClientId::Connection(_) => self.is_alive_locally(now, key).then_some(Millis(0)),
            ClientId::Address { .. } => {
                (beat.source() == ContactSource::Direct).then(|| now.since(beat.at()))
            }
        }
    }
}
