//! Collects the services that changed, for the task that derives events from them.
//!
//! Only the latest snapshot of each service is kept, so the naming loop pays one map entry per change, and a
//! slow reader costs no more memory than a fast one.

use muster_core::base::ids::ServiceMap;
use muster_core::events::ServiceUpdate;
use muster_core::model::instance::Cause;
use muster_core::naming::ServiceSnapshot;
use muster_core::{Instance, ServiceKey};
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;

/// Updates by service.
pub type UpdateBatch = ServiceMap<ServiceUpdate>;

/// The updates that have not been taken yet. Nothing is collected before the first [`take`](Self::take).
#[derive(Debug, Default)]
pub struct ServiceUpdates(Mutex<Option<UpdateBatch>>);

impl ServiceUpdates {
    /// Returns the updates since the last call.
    pub fn take(&self) -> UpdateBatch {
        self.lock().replace(UpdateBatch::default()).unwrap_or_default()
    }

    /// Records the latest state of a service, and the instances that it lost since the previous one.
    pub(super) fn record(
        &self,
        service: &ServiceKey,
        snapshot: Option<Arc<ServiceSnapshot>>,
        lost: Vec<(Arc<Instance>, Cause)>,
    ) {
        if let Some(batch) = &mut *self.lock() {
            let update = batch.entry(service.clone()).or_default();
            update.snapshot = snapshot;
            update.lost.extend(lost);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<UpdateBatch>> {
        self.0.lock()
    }
}
