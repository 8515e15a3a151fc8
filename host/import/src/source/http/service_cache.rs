//! Reads the services of a server again and again, with few requests.
//!
//! One listing per namespace shows all instances, but neither whether they are ephemeral nor the settings of
//! their services. So a service is read in full when its instances change, and its settings when its turn
//! comes.

use super::Server;
use super::naming::ServiceDetail;
use crate::source::error::Error;
use crate::source::notice::Notice;
use crate::source::record::{Instance, Record, ServiceName};
use crate::source::selection::Selection;
use futures_util::{StreamExt, TryStreamExt, stream};
use muster_core::config::canonical_namespace;
use muster_core::ids::PUBLIC;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of concurrent requests, which spares a server that is in production.
const CONCURRENCY: usize = 8;
/// Number of readings within which the settings of every service are read again.
const SETTINGS_CYCLE: usize = 150;
/// Number of readings after which the list of namespaces is read again.
const NAMESPACE_CYCLE: u64 = 15;

/// The services of a server, as of the last reading.
#[derive(Default)]
pub struct ServiceCache {
    /// Each service with the number of the reading that last fetched its settings.
    services: BTreeMap<ServiceName, (u64, ServiceDetail)>,
    namespaces: BTreeSet<String>,
    readings: u64,
}

impl std::fmt::Debug for ServiceCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ServiceCache").field("services", &self.services.len()).finish_non_exhaustive()
    }
}

/// Returns whether `detail` has exactly the instances of `overview`, in which all count as ephemeral.
fn is_current(detail: &ServiceDetail, overview: &[Instance]) -> bool {
    fn sorted<'a>(all: impl Iterator<Item = &'a Instance>) -> Vec<impl PartialEq + 'a> {
        let values = |one: &'a Instance| {
            (&one.ip, one.port, &one.cluster, &one.metadata, one.healthy, one.enabled, one.weight.to_bits())
        };
        let mut all: Vec<_> = all.map(values).collect();
        all.sort_unstable();
        all
    }
    let [known, listed] = [[&detail.instances[..], &detail.copies], [overview, &[]]];
    sorted(known.into_iter().flatten()) == sorted(listed.into_iter().flatten())
}

impl ServiceCache {
    /// Brings the services of the selected namespaces up to date.
    ///
    /// # Errors
    /// Returns an error if a request fails. The content is then incomplete.
    pub async fn refresh(&mut self, server: &Server, selection: &Selection) -> Result<(), Error> {
        let api = &server.0;
        let mut names = BTreeSet::new();
        let mut changed = Vec::new();
        for namespace in self.namespaces(server, selection).await? {
            let Some(overview) = api.overview(&namespace).await? else {
                let all = api.service_names(&namespace).await?;
                changed.extend(all.iter().cloned());
                names.extend(all);
                continue;
            };
            for (name, instances) in overview {
                if !self.services.get(&name).is_some_and(|(_, detail)| is_current(detail, &instances)) {
                    changed.push(name.clone());
                }
                names.insert(name);
            }
        }
        self.services.retain(|name, _| names.contains(name));
        self.readings += 1;
        let read = |name: ServiceName| async move { Ok::<_, Error>((api.service(&name).await?, name)) };
        let mut details = stream::iter(changed).map(read).buffer_unordered(CONCURRENCY);
        while let Some((detail, name)) = details.try_next().await? {
            match detail {
                Some(detail) => drop(self.services.insert(name, (self.readings, detail))),
                None => drop(self.services.remove(&name)),
            }
        }
        let count = self.services.len().div_ceil(SETTINGS_CYCLE);
        let mut oldest: Vec<_> =
            self.services.values_mut().filter(|(read, _)| *read < self.readings).collect();
        oldest.sort_by_key(|(read, _)| *read);
        for (read, known) in oldest.into_iter().take(count) {
            if let Some(ServiceDetail { service, notices, .. }) = api.settings(&known.service.name).await? {
                known.service = service;
                known.notices = notices;
                known.derive_kind();
            }
            *read = self.readings;
        }
        Ok(())
    }

    async fn namespaces(
        &mut self,
        server: &Server,
        selection: &Selection,
    ) -> Result<BTreeSet<String>, Error> {
        if !server.has_naming() {
            return Ok(BTreeSet::new());
        }
        if !selection.namespaces.is_empty() {
            return Ok(selection.namespaces.iter().map(|id| canonical_namespace(id).to_owned()).collect());
        }
        let used = server.0.service_namespaces().await?;
        if !used.is_empty() {
            return Ok(used.into_iter().collect());
        }
        // The server has no services, or cannot list their namespaces.
        if self.readings.is_multiple_of(NAMESPACE_CYCLE) {
            let created = server.namespaces().await?.into_iter().map(|namespace| namespace.id);
            self.namespaces = created.chain([PUBLIC.to_owned()]).collect();
        }
        Ok(self.namespaces.clone())
    }

    /// Returns the services with their instances and notices, without the marked copies.
    pub fn records(&self) -> impl Iterator<Item = Record> {
        self.services.iter().flat_map(|(ServiceName { namespace, group, name }, (_, detail))| {
            let notice =
                move |kind| Record::Notice(Notice::one(kind, format!("of {namespace}/{group}/{name}")));
            let instances = detail.instances.iter().cloned().map(Record::Instance);
            let service = Record::Service(detail.service.clone());
            [service].into_iter().chain(instances).chain(detail.notices.iter().copied().map(notice))
        })
    }

    /// Returns the instances of each service, including the marked copies.
    pub fn instances(&self) -> impl Iterator<Item = (&ServiceName, Vec<&Instance>)> {
        let all = self.services.iter();
        all.map(|(name, (_, detail))| (name, detail.instances.iter().chain(&detail.copies).collect()))
    }
}
