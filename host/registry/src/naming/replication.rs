//! Connects the cluster's replication events to the naming state.

use super::{NamingError, NamingHandle};
use muster_cluster::{DeliveryError, DeliveryFuture, ReplicationHandler};
use muster_core::cluster::{DistroMessage, MemberView, NodeId};

impl From<NamingError> for DeliveryError {
    fn from(error: NamingError) -> Self {
        match error {
            NamingError::Overloaded => Self::Overloaded,
            NamingError::Stopped => Self::Stopped,
        }
    }
}

impl ReplicationHandler for NamingHandle {
    fn receive(&self, from: NodeId, message: Box<DistroMessage>) -> DeliveryFuture<'_> {
        Box::pin(async move { Ok(self.step(move |naming, now| naming.receive(now, from, *message)).await?) })
    }

    fn on_connected(&self, to: NodeId) -> DeliveryFuture<'_> {
        Box::pin(async move { Ok(self.step(move |naming, _| naming.peer_reconnected(to)).await?) })
    }

    fn update_view(&self, view: MemberView) -> DeliveryFuture<'_> {
        Box::pin(async move { Ok(self.step(move |naming, now| naming.set_view(now, view)).await?) })
    }

    fn load(&self) -> DeliveryFuture<'_> {
        Box::pin(async move { Ok(self.step(|naming, now| naming.load(now)).await?) })
    }
}
