//! Communication between cluster members: one authenticated connection to each, status reports, and
//! replication of ephemeral data. The protocol logic is in `muster_core::cluster`.
//!
//! A connection is a Noise session (`NNpsk0_25519_ChaChaPoly_SHA256`) keyed with the shared secret. It
//! provides mutual authentication, encryption, replay protection and forward secrecy. Members use a dedicated
//! port; no other port accepts member traffic.

mod addresses;
mod attempts;
mod dial;
mod frame;
mod group;
mod hub;
mod link;
mod links;
mod list;
pub mod member;
mod membership;
mod moves;
mod peers;
mod recovery;
mod replication;
mod request_handlers;
mod roster;
mod secure;
mod send_queue;
mod service_record;
mod sole_voter;
#[cfg(test)]
mod tests;

pub use attempts::ConnectFailure;
pub use group::{raft_address, raft_info};
pub use hub::{ClusterHub, HubError, HubOptions};
pub use links::{LinkCounters, MemberLinks, PeerRequestError};
pub use list::MemberList;
pub use peers::{
    Aggregated, BoundedList, MemberClient, MissingMember, PeerResponse, fits_in_response, missing_members,
};
pub use replication::{DeliveryError, DeliveryFuture, ReplicationHandler};
pub use request_handlers::{RequestHandlers, RequestKind};
pub use roster::MemberRoster;
pub use secure::{Psk, WeakSecret};
pub use service_record::ServiceRecordFile;
