//! This member's knowledge of the *holder* of a connection: the member that its client is, or
//! was, connected to.
//!
//! The instances of a connection whose holder is gone are [retained](crate::naming::retention).

use super::ownership::CLIENT_EXPIRY;
use super::scan::ScanJob;
use crate::base::ids::ClientId;
use crate::base::time::Millis;
use crate::cluster::message::MAX_KEYS;
use crate::cluster::{NodeId, PublicationKey, Version};
use crate::naming::Naming;
use crate::naming::retention::MAX_REMOVALS_PER_ROUND;

impl Naming {
    /// Records that this node is shutting down. It stops reporting its connections as alive, since their
    /// clients are moving to other members.
    pub fn begin_shutdown(&mut self) {
        if let Some(distro) = &mut self.distro {
            distro.shutting_down = true;
        }
    }

    /// Records that `member` is shutting down. The instances of its connections stay listed for the reconnect
    /// grace.
    pub fn handle_member_shutdown(&mut self, now: Millis, member: NodeId) {
        self.start_scan(now, ScanJob::Close { writer: member, until: now + self.options.reconnect_grace });
    }

    /// Returns how many publications a timer may handle now.
    /// While a serving member lags, it may lack the registrations that replace them, so those are sent first.
    pub(in crate::naming) fn cleanup_budget(&self) -> usize {
        let is_lagging = self.distro.as_ref().is_some_and(|distro| {
            distro
                .outboxes
                .iter()
                .any(|(peer, outbox)| outbox.len() > MAX_KEYS && distro.view.is_serving(*peer))
        });
        if is_lagging { 0 } else { MAX_REMOVALS_PER_ROUND }
    }

    /// Removes the connections of members that shut down more than the reconnect grace ago. A member that has
    /// restarted removes its own, after a new grace period for clients that know no other member.
    pub(super) fn expire_closed(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        let mut closed = std::mem::take(&mut distro.closed);
        let mut budget = self.cleanup_budget();
        closed.retain(|key, until| {
            if budget == 0 || self.grace_end(*until) > now {
                return true;
            }
            budget -= 1;
            if self.is_holder_down(key) {
                self.remove_retained(now, key, "its member has shut down");
            }
            self.live_version(key).is_some()
        });
        if let Some(distro) = &mut self.distro {
            distro.closed = closed;
        }
    }

    /// Ends the suspicion of a publication whose holder has responded.
    /// That member is alive, so the expiry of its connections restarts.
    pub(super) fn confirm_connection(&mut self, now: Millis, key: &PublicationKey) {
        if let (Some(version), Some(distro)) = (self.retention.replacements.acquit(key), &mut self.distro) {
            distro.absent.entry(version.node).and_modify(|since| *since = now);
        }
    }

    /// Returns when the publication of an [orphan](Self::is_orphan) expires.
    pub(in crate::naming) fn orphan_deadline(&self, now: Millis, key: &PublicationKey) -> Option<Millis> {
        let distro = self.distro.as_ref().filter(|_| self.is_orphan(key))?;
        let holder = self.live_version(key)?.node;
        let deadline = match distro.closed.get(key) {
            Some(until) => self.grace_end(*until),
            None if holder == distro.id => self.grace_end(distro.restart_grace_until.unwrap_or(now)),
            None => distro.absent.get(&holder).copied().unwrap_or(now) + CLIENT_EXPIRY,
        };
        let isolation_end = self.no_quorum_since.map(|since| since + self.options.isolation_grace);
        Some(deadline.max(isolation_end.unwrap_or_default()))
    }

    /// Returns whether `client` is a connection to another member, or a former one to this node.
    pub(in crate::naming) fn is_remote_or_ended(&self, client: &ClientId) -> bool {
        matches!(client, ClientId::Connection(_)) && !self.is_local(client)
    }

    /// Returns whether a publication is that of a connection whose holder is down, is shutting down,
    /// or has restarted.
    pub(in crate::naming) fn is_orphan(&self, key: &PublicationKey) -> bool {
        let is_closed = || self.distro.as_ref().is_some_and(|distro| distro.closed.contains_key(key));
        self.is_remote_or_ended(&key.client) && (self.is_holder_down(key) || is_closed())
    }

    /// Returns whether the writer of a publication is not serving.
    /// That includes this node before its restart.
    pub(in crate::naming) fn is_holder_down(&self, key: &PublicationKey) -> bool {
        let holder = self.live_version(key).zip(self.distro.as_ref());
        holder.is_some_and(|(version, distro)| !distro.view.is_serving(version.node))
    }

    /// Returns the version of a live publication, without its amendments.
    pub(in crate::naming) fn live_version(&self, key: &PublicationKey) -> Option<Version> {
        let Version { stamp, node, .. } = self.distro.as_ref()?.live_version(key)?;
        Some(Version::new(stamp, node))
    }
}
