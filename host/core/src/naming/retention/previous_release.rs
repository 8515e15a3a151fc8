//! Retention beside members of 0.6.0, which do not replicate it and ask each other instead.
//! The release after 0.7.0 deletes this module.

use super::origin::Origins;
use crate::cluster::PublicationKey;
use crate::ids::{ClientId, ServiceKey};
use crate::naming::Naming;
use crate::time::Millis;
use std::collections::BTreeMap;

/// Retained publications, with the time that each has left.
pub type RetainedPublications = BTreeMap<PublicationKey, Millis>;

impl Naming {
    /// Returns the publications in `services` whose connections this member knows to be lost.
    pub fn retained_publications(&self, now: Millis, services: &[ServiceKey]) -> RetainedPublications {
        let mut retained = RetainedPublications::new();
        for service in services {
            let Some(entry) = self.registry.services.get(service) else { continue };
            for (client, _) in entry.publications.iter() {
                let key = PublicationKey::new(client, service);
                if let Some(until) = self.retained_until(now, &key) {
                    retained.insert(key, until.since(now));
                }
            }
        }
        retained
    }

    /// Like [`Self::origins`], but also considers the publications that other members have `reported`.
    pub fn origins_with(
        &self,
        now: Millis,
        service: &ServiceKey,
        reported: &RetainedPublications,
    ) -> Origins {
        let retained_until = |client: &ClientId| {
            let key = PublicationKey::new(client, service);
            // This member knows best whether its own connections are open.
            let remaining = reported.get(&key).filter(|_| self.is_remote_or_ended(client));
            self.retained_until(now, &key).or(remaining.map(|remaining| now + *remaining))
        };
        self.origins_by(now, service, retained_until)
    }
}
