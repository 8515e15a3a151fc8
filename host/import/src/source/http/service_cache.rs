//! Reads the services of a server again and again, with few requests.
//!
//! One listing per namespace shows all instances, but neither whether they are ephemeral nor the settings of
//! their services. So a service is read in full when its instances change, and its settings when its turn
//! comes.

use super::Server;
use super::api::Api;
use super::naming::ServiceDetail;
use crate::source::error::Error;
use crate::source::notice::Notice;
use crate::source::record::{Instance, Record, ServiceName};
use crate::source::selection::Selection;
use futures_util::{StreamExt, TryStreamExt, stream};
use muster_core::base::ids::PUBLIC;
use muster_core::config::canonical_namespace;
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
    /// The namespaces of the last reading.
    followed: Vec<String>,
    /// What that reading could not read, although the server was up.
    unreadable_namespaces: BTreeMap<String, Error>,
    unreadable_services: BTreeMap<ServiceName, Error>,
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
    let [known, listed] = [[&detail.instances[..], &detail.exported], [overview, &[]]];
    sorted(known.into_iter().flatten()) == sorted(listed.into_iter().flatten())
}

/// Fails with the error of `read` during an outage. Otherwise returns `read`, whose error is about one item.
async fn unless_down<T>(
    api: &Api,
    namespaces: &[String],
    read: Result<T, Error>,
) -> Result<Result<T, Error>, Error> {
    if read.is_err() && !api.lists_services(namespaces).await { read.map(Ok) } else { Ok(read) }
}

impl ServiceCache {
    /// Brings the services of the selected namespaces up to date, except for the
    /// [unreadable](Self::is_unreadable) ones.
    ///
    /// # Errors
    /// Returns an error if the services cannot be listed. The content is then incomplete.
    pub async fn refresh(&mut self, server: &Server, selection: &Selection) -> Result<(), Error> {
        let position = server.current_url();
        self.unreadable_namespaces.clear();
        self.unreadable_services.clear();
        self.followed = self.namespaces(server, selection).await?.into_iter().collect();
        let changed = self.list_changed(&server.0).await?;
        self.readings += 1;
        self.read_services(&server.0, changed).await?;
        self.read_oldest_settings(&server.0).await?;
        // The next reading then takes them for changed.
        self.services.retain(|name, _| !self.unreadable_services.contains_key(name));
        for error in self.unreadable_namespaces.values().chain(self.unreadable_services.values()) {
            server.leave_url(position, error);
        }
        Ok(())
    }

    /// Returns whether a failed [`Self::refresh`] was an outage: no namespace can be listed now either.
    pub async fn is_down(&self, server: &Server) -> bool {
        !server.0.lists_services(&self.followed).await
    }

    /// Forgets the services that are gone, and returns those that must be read.
    async fn list_changed(&mut self, api: &Api) -> Result<Vec<ServiceName>, Error> {
        let mut listed = BTreeMap::new();
        for namespace in &self.followed {
            match unless_down(api, &self.followed, self.list(api, namespace).await).await? {
                Ok(services) => listed.extend(services),
                Err(error) => drop(self.unreadable_namespaces.insert(namespace.clone(), error)),
            }
        }
        let unlisted = &self.unreadable_namespaces;
        self.services.retain(|name, _| listed.contains_key(name) || unlisted.contains_key(&name.namespace));
        Ok(listed.into_iter().filter_map(|(name, may_differ)| may_differ.then_some(name)).collect())
    }

    /// Returns the services of a namespace, each with whether it may have changed.
    async fn list(&self, api: &Api, namespace: &str) -> Result<Vec<(ServiceName, bool)>, Error> {
        let Some(overview) = api.overview(namespace).await? else {
            return Ok(api.service_names(namespace).await?.into_iter().map(|name| (name, true)).collect());
        };
        let compare = |(name, instances): (ServiceName, Vec<Instance>)| {
            let is_known = self.services.get(&name).is_some_and(|(_, detail)| is_current(detail, &instances));
            (name, !is_known)
        };
        Ok(overview.into_iter().map(compare).collect())
    }

    async fn read_services(&mut self, api: &Api, names: Vec<ServiceName>) -> Result<(), Error> {
        let followed = &self.followed;
        let read = |name: ServiceName| async move {
            let detail = unless_down(api, followed, api.service(&name).await).await?;
            Ok::<_, Error>((name, detail))
        };
        let mut details = stream::iter(names).map(read).buffer_unordered(CONCURRENCY);
        while let Some((name, detail)) = details.try_next().await? {
            match detail {
                Ok(Some(detail)) => drop(self.services.insert(name, (self.readings, detail))),
                Ok(None) => drop(self.services.remove(&name)),
                Err(error) => drop(self.unreadable_services.insert(name, error)),
            }
        }
        Ok(())
    }

    async fn read_oldest_settings(&mut self, api: &Api) -> Result<(), Error> {
        let count = self.services.len().div_ceil(SETTINGS_CYCLE);
        let mut oldest: Vec<_> =
            self.services.values_mut().filter(|(read, _)| *read < self.readings).collect();
        oldest.sort_by_key(|(read, _)| *read);
        for (read, known) in oldest.into_iter().take(count) {
            let settings = api.settings(&known.service.name).await;
            match unless_down(api, &self.followed, settings).await? {
                Ok(Some(ServiceDetail { service, notices, .. })) => {
                    known.service = service;
                    known.notices = notices;
                    known.derive_kind();
                }
                Ok(None) => {}
                Err(error) => drop(self.unreadable_services.insert(known.service.name.clone(), error)),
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

    /// Returns whether the last reading says nothing about `service`, not even whether it exists.
    pub fn is_unreadable(&self, service: &ServiceName) -> bool {
        self.unreadable_services.contains_key(service)
            || self.unreadable_namespaces.contains_key(&service.namespace)
    }

    /// Returns the namespaces whose services could not be listed.
    pub fn unreadable_namespaces(&self) -> impl Iterator<Item = &String> {
        self.unreadable_namespaces.keys()
    }

    /// Returns the services that were listed, but could not be read.
    pub fn unreadable_services(&self) -> impl Iterator<Item = &ServiceName> {
        self.unreadable_services.keys()
    }

    /// Describes the first namespace or service that could not be read, and counts the others.
    pub fn describe_unreadable(&self) -> Option<String> {
        let namespaces =
            self.unreadable_namespaces.iter().map(|(id, error)| (format!("namespace {id}"), error));
        let services = self.unreadable_services.iter().map(|(service, error)| {
            (format!("service {}/{}/{}", service.namespace, service.group, service.name), error)
        });
        let mut all = namespaces.chain(services);
        let (first, error) = all.next()?;
        Some(match all.count() {
            0 => format!("{first}: {error}"),
            others => format!("{first} and {others} more: {error}"),
        })
    }

    fn readable(&self) -> impl Iterator<Item = (&ServiceName, &(u64, ServiceDetail))> {
        self.services.iter().filter(|(name, _)| !self.is_unreadable(name))
    }

    /// Returns the services with their instances and notices, without the exported instances.
    pub fn records(&self) -> impl Iterator<Item = Record> {
        self.readable().flat_map(|(ServiceName { namespace, group, name }, (_, detail))| {
            let notice =
                move |kind| Record::Notice(Notice::one(kind, format!("of {namespace}/{group}/{name}")));
            let instances = detail.instances.iter().cloned().map(Record::Instance);
            let service = Record::Service(detail.service.clone());
            [service].into_iter().chain(instances).chain(detail.notices.iter().copied().map(notice))
        })
    }

    /// Returns the instances of each service, including those that a link has exported.
    pub fn instances(&self) -> impl Iterator<Item = (&ServiceName, Vec<&Instance>)> {
        let all = self.readable();
        all.map(|(name, (_, detail))| (name, detail.instances.iter().chain(&detail.exported).collect()))
    }
}
