//! The interface through which the hub delivers events to the naming loop.

use futures_util::future::BoxFuture;
use muster_core::cluster::{Message, NodeId, View};

/// Error returned when an event cannot be delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Untold {
    /// The naming loop is overloaded.
    #[error("the node is overloaded, try again later")]
    Overloaded,
    /// The node is shutting down.
    #[error("the node is shutting down")]
    Stopped,
}

/// The result of delivering an event.
pub type Telling<'a> = BoxFuture<'a, Result<(), Untold>>;

/// The owner of the replicated ephemeral data. The protocol logic is in `muster_core`.
pub trait Rules: Send + Sync {
    /// Handles a message from another member.
    fn receive(&self, from: NodeId, message: Box<Message>) -> Telling<'_>;
    /// Handles a new connection to a member.
    fn linked(&self, to: NodeId) -> Telling<'_>;
    /// Updates this node's view of the members.
    fn see(&self, view: View) -> Telling<'_>;
    /// Starts the initial load from the other members.
    fn load(&self) -> Telling<'_>;
}
