//! Connects the cluster's replication events to the naming state.

use super::{NamingError, NamingHandle};
use muster_cluster::{Rules, Telling, Untold};
use muster_core::cluster::{Message, NodeId, View};

impl From<NamingError> for Untold {
    fn from(error: NamingError) -> Self {
        match error {
            NamingError::Overloaded => Self::Overloaded,
            NamingError::Stopped => Self::Stopped,
        }
    }
}

impl Rules for NamingHandle {
    fn receive(&self, from: NodeId, message: Box<Message>) -> Telling<'_> {
        Box::pin(async move { Ok(self.step(move |naming, now| naming.receive(now, from, *message)).await?) })
    }

    fn linked(&self, to: NodeId) -> Telling<'_> {
        Box::pin(async move { Ok(self.step(move |naming, _| naming.linked(to)).await?) })
    }

    fn see(&self, view: View) -> Telling<'_> {
        Box::pin(async move { Ok(self.step(move |naming, now| naming.set_view(now, view)).await?) })
    }

    fn load(&self) -> Telling<'_> {
        Box::pin(async move { Ok(self.step(|naming, now| naming.load(now)).await?) })
    }
}
