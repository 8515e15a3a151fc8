//! The interface to the service registry.

use futures_util::future::BoxFuture;
use muster_core::ServiceKey;
use muster_core::base::ids::ServiceMap;
use muster_core::events::ServiceUpdate;
use muster_core::naming::ServiceSnapshot;
use std::sync::Arc;

/// The services that events are derived from.
pub trait ObservedServices: Send + Sync {
    /// Waits until the registry has processed the changes committed so far.
    /// Returns `false` if it has stopped.
    fn sync(&self) -> BoxFuture<'_, bool>;

    /// Returns the current snapshot of a service.
    fn get(&self, service: &ServiceKey) -> Option<Arc<ServiceSnapshot>>;

    /// Returns the current snapshots of all services, including those that only other sites have.
    fn all(&self) -> Vec<Arc<ServiceSnapshot>>;

    /// Returns the updates since the last call. None are collected before the first.
    fn take_updates(&self) -> ServiceMap<ServiceUpdate>;
}
