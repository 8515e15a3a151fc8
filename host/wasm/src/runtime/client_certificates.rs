//! The expiry of the client certificates that one health check uses.

use muster_core::Millis;
use muster_core::plugin::Target;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Time after its last handshake at which a certificate counts as no longer used.
const RETENTION: Duration = Duration::from_secs(600);
/// Maximum number of service clusters that are tracked.
const MAX_ENTRIES: usize = 65_536;

/// A client certificate that a health check uses.
#[derive(Clone, Debug)]
pub struct CheckCertificate {
    /// One of the targets that it is used for.
    pub target: Arc<Target>,
    /// Its expiry, in Unix time.
    pub not_after: Millis,
}

/// The latest certificate by the hash of its service cluster, so that a renewal replaces it at once.
#[derive(Default)]
pub(crate) struct ClientCertificates(Mutex<HashMap<u64, (CheckCertificate, Instant)>>);

impl ClientCertificates {
    pub(crate) fn record(&self, now: Instant, target: &Arc<Target>, not_after: Millis) {
        let mut all = self.0.lock();
        let key = all.hasher().hash_one((&target.namespace, &target.group, &target.service, &target.cluster));
        if all.len() < MAX_ENTRIES || all.contains_key(&key) {
            all.insert(key, (CheckCertificate { target: Arc::clone(target), not_after }, now));
        }
    }

    pub(crate) fn sweep(&self, now: Instant) {
        self.0.lock().retain(|_, (_, used_at)| now - *used_at < RETENTION);
    }

    pub(crate) fn first_to_expire(&self) -> Option<CheckCertificate> {
        let all = self.0.lock();
        all.values().map(|(certificate, _)| certificate).min_by_key(|one| one.not_after).cloned()
    }
}
