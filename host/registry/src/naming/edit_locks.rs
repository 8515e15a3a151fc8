//! Serialises edits of a service that are checked against a limit before they are proposed.

use muster_core::ServiceKey;
use muster_core::base::ids::PassThroughHasher;
use std::hash::{BuildHasher, BuildHasherDefault};
use tokio::sync::{Mutex, MutexGuard};

const STRIPES: usize = 32;

/// Striped locks by service. Without them, concurrent edits would all be checked against the same old state.
#[derive(Debug, Default)]
pub(super) struct EditLocks([Mutex<()>; STRIPES]);

impl EditLocks {
    pub(super) async fn lock(&self, service: &ServiceKey) -> MutexGuard<'_, ()> {
        let hash = BuildHasherDefault::<PassThroughHasher>::default().hash_one(service);
        self.0[(hash % STRIPES as u64) as usize].lock().await
    }
}
