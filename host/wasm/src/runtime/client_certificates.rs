//! The expiry of the client certificates that one health check uses.

use muster_core::Millis;
use muster_core::verdicts::plugin::Target;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Time after its last handshake at which a certificate counts as no longer used.
const RETENTION: Duration = Duration::from_secs(600);
/// Maximum number of instances that are tracked.
const MAX_ENTRIES: usize = 65_536;

/// A client certificate that a health check uses.
#[derive(Clone, Debug)]
pub struct CheckCertificate {
    /// One of the targets that it is used for.
    pub target: Arc<Target>,
    /// Its expiry, in Unix time.
    pub not_after: Millis,
}

/// The certificates in use, which are told apart by their expiry.
///
/// Any service at an address may lead a shared probe. So a new certificate counts as the renewal of all
/// others at its address, until they are used again.
#[derive(Default)]
pub(crate) struct ClientCertificates(Mutex<CertificateUses>);

#[derive(Default)]
struct CertificateUses {
    /// By address and hash of the service cluster.
    latest: BTreeMap<(SocketAddr, u64), CertificateUse>,
    /// By expiry.
    renewed_at: HashMap<Millis, Instant>,
}

struct CertificateUse {
    certificate: CheckCertificate,
    at: Instant,
}

impl CertificateUse {
    fn is_current(&self, renewed_at: &HashMap<Millis, Instant>) -> bool {
        renewed_at.get(&self.certificate.not_after).is_none_or(|renewed| *renewed < self.at)
    }
}

impl ClientCertificates {
    pub(crate) fn record(&self, now: Instant, address: SocketAddr, target: &Arc<Target>, not_after: Millis) {
        let CertificateUses { latest, renewed_at } = &mut *self.0.lock();
        let cluster = (&target.namespace, &target.group, &target.service, &target.cluster);
        let key = (address, renewed_at.hasher().hash_one(cluster));
        let previous = latest.get(&key).map(|used| used.certificate.not_after);
        if previous.is_none() && latest.len() >= MAX_ENTRIES {
            return;
        }
        if previous != Some(not_after) {
            for (_, used) in latest.range((address, 0)..=(address, u64::MAX)) {
                if used.certificate.not_after != not_after && used.is_current(renewed_at) {
                    renewed_at.insert(used.certificate.not_after, now);
                }
            }
        }
        let certificate = CheckCertificate { target: Arc::clone(target), not_after };
        latest.insert(key, CertificateUse { certificate, at: now });
    }

    pub(crate) fn sweep(&self, now: Instant) {
        let mut uses = self.0.lock();
        uses.latest.retain(|_, used| now - used.at < RETENTION);
        uses.renewed_at.retain(|_, at| now - *at < RETENTION);
    }

    pub(crate) fn first_to_expire(&self) -> Option<CheckCertificate> {
        let uses = self.0.lock();
        let current = uses.latest.values().filter(|used| used.is_current(&uses.renewed_at));
        current.map(|used| &used.certificate).min_by_key(|one| one.not_after).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_counts_for_all_services_that_no_longer_use_the_old_certificate() {
        let certificates = ClientCertificates::default();
        let mut now = Instant::now();
        let mut probe = |service: &str, port, not_after| {
            let target = Arc::new(Target {
                address: "127.0.0.1".to_owned(),
                port,
                namespace: String::new(),
                group: String::new(),
                service: service.to_owned(),
                cluster: String::new(),
                metadata: Vec::new(),
            });
            now += Duration::from_secs(1);
            certificates.record(now, ([127, 0, 0, 1], port).into(), &target, Millis(not_after));
            certificates.first_to_expire().unwrap().not_after.0
        };
        assert_eq!([probe("a", 1, 10), probe("b", 2, 10), probe("unrelated", 3, 30)], [10; 3]);
        assert_eq!(probe("c", 1, 20), 20);
        assert_eq!([probe("a", 1, 10), probe("c", 1, 20)], [10; 2]);
    }
}
