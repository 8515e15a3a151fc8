//! Decides how long an instance stays listed without a live client. `host/README.md` has the state diagram.
//!
//! Such an instance is *retained* while its client may return, or *imported* from another registry. It is
//! stored as the publication of an ended connection, in the [saved lists](last_known), or as a
//! [imported instance](imported).
//!
//! - [`origin`] says which it is, and until when.
//! - [`replacement`] ends it when a client registers or deregisters its address.
//! - [`returns`] extends the time of retained instances, and [`source`] that of imported ones.

pub(super) mod hold;
pub(super) mod imported;
pub(super) mod inheritance;
pub(super) mod last_known;
mod origin;
mod replacement;
mod returns;
mod source;

pub use origin::{InstanceOrigin, OriginKind, Origins};
pub(super) use replacement::{MAX_REMOVALS_PER_ROUND, Suspicion};
pub use source::{SOURCE_GRACE, SourceSilence};

use super::Naming;
use super::last_contact::{ContactSource, LastContact};
use crate::base::ids::ClientId;
use crate::base::time::Millis;
use crate::cluster::PublicationKey;

/// Default time for which an instance is retained when it was not its client that ended the connection.
/// The Python SDK registers again only every 30 s.
pub const RECONNECT_GRACE: Millis = Millis::from_secs(45);

/// The time after an isolation in which the new registrations of the clients that have moved arrive.
const REJOIN_TIME: Millis = Millis::from_secs(15);

/// The inputs of the rules of retention, apart from the instances.
#[derive(Debug, Default)]
pub(super) struct Retention {
    pub(super) replacements: replacement::Replacements,
    pub(super) source: source::SourceState,
    /// No reconnect grace ends before this time; see [`returns`].
    returning_until: Millis,
    /// When this member was last without connections to a majority.
    pub(super) disconnected_at: Option<Millis>,
}

impl Naming {
    /// Ends a connection. Its instances are retained if the client `is_moving`, or has only just returned.
    pub fn end_connection(&mut self, now: Millis, client: &ClientId, is_moving: bool) {
        let has_just_returned = self.retention.replacements.end_settling(now, client);
        if is_moving || has_just_returned {
            self.retain_connection(now, client)
        } else {
            self.disconnect(now, client)
        }
    }

    /// Ends a connection whose client is expected to register again, here or elsewhere.
    /// Its instances are retained for the reconnect grace.
    pub fn retain_connection(&mut self, now: Millis, id: &ClientId) {
        let grace = self.options.reconnect_grace;
        let Some(client) = self.registry.clients.get_mut(id) else { return };
        client.last_contact = LastContact::new(now, ContactSource::Relayed);
        let published: Vec<_> = client.services.iter().cloned().collect();
        let subscribed: Vec<_> = client.subscriptions().map(|entry| entry.service.clone()).collect();
        for service in subscribed {
            self.unsubscribe(id, &service);
        }
        for service in &published {
            // A node that resumes may override a removal before it sees that the connection has closed.
            let beat = self.registry.publication(id, service).map(|publication| publication.beat);
            if beat.is_some_and(|beat| beat.source() == ContactSource::Assumed && now < beat.at() + grace) {
                self.remove_retained(now, &PublicationKey::new(id, service), "another member had removed it");
            }
        }
        self.drop_empty_client(id);
        self.schedule_idle_check(now + grace, id);
        for service in &published {
            self.announce_retention(now, &PublicationKey::new(id, service));
            self.review_records(now, id, service);
        }
    }

    /// Returns whether the connection `id` waits for the end of its reconnect grace.
    pub(super) fn is_retained(&self, id: &ClientId) -> bool {
        self.registry.clients.get(id).is_some_and(|client| client.idle_due.time().is_some())
    }

    /// Removes a retained connection that ended at `ended_at`, unless other clients are still returning.
    ///
    /// Its client may have moved to a member that this one cannot hear. The grace then starts again, so that
    /// the new registration has time to arrive after the repair.
    pub(super) fn reconnect_grace_due(&mut self, now: Millis, id: &ClientId, ended_at: Millis) {
        let grace = self.options.reconnect_grace;
        if self.no_quorum_since.is_some() && self.keeps_clients_of_others(now) {
            if let Some(client) = self.registry.clients.get_mut(id) {
                client.last_contact = LastContact::new(now, ContactSource::Relayed);
            }
            return self.schedule_idle_check(now + Millis(grace.0 / 3).max(Millis::from_secs(1)), id);
        }
        let end = self.grace_end(ended_at + grace);
        if now < end { self.schedule_idle_check(end, id) } else { self.disconnect(now, id) }
    }

    /// Returns whether this member retains a connection whose client may have moved to the majority, and may
    /// still lack its new registration.
    pub(super) fn awaits_moved_client(&self, now: Millis, id: &ClientId) -> bool {
        let has_just_rejoined = self.retention.disconnected_at.is_some_and(|at| now < at + REJOIN_TIME);
        (self.fitness.is_disconnected || has_just_rejoined)
            && matches!(id, ClientId::Connection(_))
            && self.is_retained(id)
    }

    pub(super) fn remove_retained(&mut self, now: Millis, key: &PublicationKey, reason: &str) {
        tracing::info!(
            client = %key.client,
            service = %key.service,
            reason,
            "removed a retained registration"
        );
        self.write_removal(now, key);
    }
}
