//! Tells the namespace routes about the registry's services.

use futures_util::future::BoxFuture;
use muster_config::http::ServiceInventory;
use muster_events::Events;
use muster_protocols::http::error::ApiError;
use muster_registry::naming::NamingHandle;
use std::collections::BTreeSet;

pub(super) struct RegistryInventory {
    pub(super) naming: NamingHandle,
    pub(super) events: Events,
}

impl ServiceInventory for RegistryInventory {
    fn namespaces(&self) -> BTreeSet<String> {
        self.naming.published().own_namespaces()
    }

    fn has_outages(&self, namespace: &str) -> bool {
        self.events.history().has_outages_in(namespace)
    }

    fn count_lasting<'a>(&'a self, namespace: &'a str) -> BoxFuture<'a, Result<usize, ApiError>> {
        Box::pin(async move {
            // A step publishes the committed changes first.
            self.naming.step(|_, _| ()).await?;
            Ok(self.naming.published().count_lasting(namespace))
        })
    }
}
