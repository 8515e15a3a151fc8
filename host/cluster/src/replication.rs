//! The interface through which the hub delivers events to the naming loop.

use futures_util::future::BoxFuture;
use muster_core::cluster::{DistroMessage, MemberView, NodeId};

/// Error returned when an event cannot be delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeliveryError {
    /// The naming loop is overloaded.
    #[error("the node is overloaded, try again later")]
    Overloaded,
    /// The node is shutting down.
    #[error("the node is shutting down")]
    Stopped,
}

/// The result of delivering an event.
pub type DeliveryFuture<'a> = BoxFuture<'a, Result<(), DeliveryError>>;

/// The owner of the replicated ephemeral data. The protocol logic is in `muster_core`.
pub trait ReplicationHandler: Send + Sync {
    /// Handles a message from another member.
    fn receive(&self, from: NodeId, message: Box<DistroMessage>) -> DeliveryFuture<'_>;
    /// Handles a new connection to a member.
    fn on_connected(&self, to: NodeId) -> DeliveryFuture<'_>;
    /// Updates this node's view of the members.
    fn update_view(&self, view: MemberView) -> DeliveryFuture<'_>;
    /// Starts the initial load from the other members.
    fn load(&self) -> DeliveryFuture<'_>;
}
