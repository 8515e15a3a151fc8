//! Decides how long an ephemeral instance stays listed without a live client.
//!
//! A lost connection does not always mean a dead provider. For example, when a member shuts down, its
//! providers register again at another member within seconds, and callers must keep them meanwhile.
//! `host/README.md` has the state diagram, under "Origins of instances".
//!
//! # Terms
//!
//! - A *publication* is the set of instances that one client has registered in one service.
//! - A *retained* instance is listed while its client may return. It is stored as the publication of an ended
//!   connection, for the *reconnect grace*, or in the lists that a node saved before a restart, for the
//!   *restart hold*.
//! - An *imported* instance is registered in another registry, the *source*, which is usually a Nacos. A
//!   *link* is the process that reads the source during a migration, and sends its instances here.
//!
//! # Files
//!
//! - This file retains the instances of a connection that ends, and removes them after the reconnect grace.
//! - `last_known.rs` lists the saved instances after a restart, and is the entry point for imported
//!   instances.
//! - `hold.rs` pushes no empty list during the restart hold.
//! - `returns.rs` extends the reconnect grace and the restart hold while clients are still returning.
//! - `replacement.rs` removes a retained publication when another client registers or deregisters its
//!   address.
//! - `imported.rs` stores the imported instances, and decides when each is listed, hidden or dropped.
//! - `source.rs` keeps imported instances while their source cannot be read.
//! - `inheritance.rs` keeps an operator's values from the source when a provider moves here.
//! - `origin.rs` reports why an instance is listed, and for how much longer.
//!
//! For the connections of a member that has crashed or shut down, see `naming/distro/holders.rs`.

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

/// Default time for which an instance is retained if its client did not end the connection itself.
///
/// It must outlast an SDK's pause between two attempts: the Python SDK registers again only every 30 s.
pub const RECONNECT_GRACE: Millis = Millis::from_secs(45);

/// The time that a member allows, after it was disconnected from the majority, for the new registrations of
/// its former clients to arrive from the other members.
const REJOIN_TIME: Millis = Millis::from_secs(15);

/// The state of the rules in this folder, apart from the instances themselves.
#[derive(Debug, Default)]
pub(super) struct Retention {
    pub(super) replacements: replacement::Replacements,
    pub(super) source: source::SourceState,
    /// No reconnect grace ends before this time, because clients are still returning; see [`returns`].
    returning_until: Millis,
    /// When this member was last disconnected from the majority.
    pub(super) disconnected_at: Option<Millis>,
}

impl Naming {
    /// Ends the gRPC connection `client`, and removes or retains its instances.
    ///
    /// The instances are retained if the end says nothing about the provider. That is so if the client
    /// `is_moving`, for example because this member asked it to reconnect. It is also so if the connection
    /// replaced saved or imported instances only seconds ago, because an SDK may abandon its first connection
    /// after an outage.
    pub fn end_connection(&mut self, now: Millis, client: &ClientId, is_moving: bool) {
        let has_just_returned = self.retention.replacements.end_settling(now, client);
        if is_moving || has_just_returned {
            self.retain_connection(now, client)
        } else {
            self.disconnect(now, client)
        }
    }

    /// Ends a connection whose client is expected to register again, here or at another member.
    ///
    /// Its subscriptions end at once, and its instances are retained for the reconnect grace.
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
            // Another member has removed this publication, and this node has overridden the removal because
            // the connection looked open. A node that resumes after a freeze can do that before it sees that
            // the connection has closed. The removal was right, so the publication is not retained.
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

    /// Returns whether the connection `id` has ended, and waits for the end of its reconnect grace.
    pub(super) fn is_retained(&self, id: &ClientId) -> bool {
        self.registry.clients.get(id).is_some_and(|client| client.idle_due.time().is_some())
    }

    /// Handles the timer of a retained connection that ended at `ended_at`: removes the connection's
    /// instances, unless the grace is extended.
    ///
    /// The grace is extended while other clients are still returning. It also starts again while this member
    /// has no quorum, because the client may have moved to a member that this member cannot hear. For
    /// example, if a partition lasts from 10:00 to 10:05, the new registration arrives only after 10:05.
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

    /// Returns whether this member retains the connection `id`, and may lack the client's new registration
    /// because this member is disconnected, or was until a moment ago.
    ///
    /// Distro then ignores another member's expiry of the connection. Otherwise the instance would be missing
    /// here until the new registration arrives.
    pub(super) fn awaits_moved_client(&self, now: Millis, id: &ClientId) -> bool {
        let has_just_rejoined = self.retention.disconnected_at.is_some_and(|at| now < at + REJOIN_TIME);
        (self.fitness.is_disconnected || has_just_rejoined)
            && matches!(id, ClientId::Connection(_))
            && self.is_retained(id)
    }

    /// Removes a publication whose client is gone, on all members, and logs `reason`.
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
