//! Tells the namespace routes about the registry's services.

use futures_util::future::BoxFuture;
use muster_config::http::ServiceInventory;
use muster_protocols::http::error::ApiError;
use muster_registry::naming::NamingHandle;
use std::collections::BTreeSet;

pub(super) struct RegistryInventory(pub(super) NamingHandle);

impl ServiceInventory for RegistryInventory {
    fn namespaces(&self) -> BTreeSet<String> {
        self.0.published().namespaces()
    }

    fn count_lasting<'a>(&'a self, namespace: &'a str) -> BoxFuture<'a, Result<usize, ApiError>> {
        Box::pin(async move {
            // A step publishes the committed changes first.
            self.0.step(|_, _| ()).await?;
            Ok(self.0.published().count_lasting(namespace))
        })
    }
}
