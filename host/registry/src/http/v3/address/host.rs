//! Finds the instances of a host, and their replacements.

use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::{NamingApi, long_reply};
use crate::naming::NamingError;
use muster_api::naming::{AddressInstance, CheckProgress, DrainRefusal, InstanceState};
use muster_core::access::{Action, ResourceKind, ResourceRef};
use muster_core::model::host_drain::HostDrain;
use muster_core::naming::{Naming, Origins, OverriddenInstance, ServiceSnapshot, UnfitReplacements};
use muster_core::persist::Command;
use muster_core::{Instance, ServiceKey};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::Ipv6Addr;

/// Maximum number of services whose overrides are read in one step of the naming loop.
const SERVICES_PER_STEP: usize = 64;

/// An address, and services that have instances there.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Host {
    ip: String,
    /// An IPv6 address has several spellings.
    ipv6: Option<Ipv6Addr>,
    port: Option<u16>,
    pub(super) services: Vec<ServiceKey>,
    /// The rules that its drain stores. Without any, the drain marks each instance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) rules: Vec<HostDrain>,
}

/// A member's view of a [`Host`].
#[derive(Default)]
pub(super) struct HostState {
    pub(super) instances: Vec<AddressInstance>,
    pub(super) refusals: Vec<DrainRefusal>,
}

/// Returns whether the caller may read every service of a namespace, or else of all namespaces.
pub(super) fn may_read_all(call: &Call<'_>, namespace: Option<&str>) -> bool {
    call.principal
        .allows(Action::Read, &ResourceRef::all_in(ResourceKind::Services, namespace.unwrap_or("*")))
}

impl Host {
    /// Searches the services that the caller may read.
    pub(super) async fn find(
        call: &Call<'_>,
        ip: String,
        port: Option<u16>,
        namespace: Option<String>,
    ) -> Result<Self, ApiError> {
        let published = call.app.naming.published().clone();
        let principal = call.principal.clone();
        let search = move || {
            let mut host = Self { ipv6: ip.parse().ok(), ip, port, services: Vec::new(), rules: Vec::new() };
            for service in published.all() {
                let key = &service.snapshot.key;
                if namespace.as_ref().is_none_or(|id| id == key.namespace())
                    && service.snapshot.instances.iter().any(|one| host.has(one))
                    && principal.allows(Action::Read, &key.into())
                {
                    host.services.push(key.clone());
                }
            }
            host.services.sort_unstable();
            host
        };
        Ok(call.app.lists.catalog().offload(&long_reply::caller(call), search).await?)
    }

    fn has(&self, instance: &Instance) -> bool {
        self.port.is_none_or(|port| port == instance.port)
            && (instance.ip.eq_ignore_ascii_case(&self.ip)
                || (self.ipv6.is_some() && instance.ip.parse().ok() == self.ipv6))
    }

    /// Returns whether the caller's drain may disable the instances of a service.
    pub(super) fn is_drainable(&self, call: &Call<'_>, service: &ServiceKey) -> bool {
        call.principal.allows(Action::Write, &service.into())
            && (self.rules.is_empty()
                || self.rules.iter().any(|rule| rule.covers_namespace(service.namespace())))
    }

    /// Returns the writes that its drain still has to make.
    pub(super) fn drain_commands(&self, app: &NamingApi, state: &HostState) -> Vec<Command> {
        if self.rules.is_empty() {
            // A disabled instance gets the mark too, or an update of its weight would enable it.
            let at = app.clock.date();
            let unmarked = state.targets(|found| !found.is_drained() && !found.is_copied());
            return unmarked
                .map(|(service, metadata_id)| Command::Drain { service, metadata_id, at })
                .collect();
        }
        let stored = app.published().host_drains();
        let is_new =
            |rule: &&HostDrain| !stored.of_host(&rule.host).any(|one| one.namespace == rule.namespace);
        self.rules.iter().filter(is_new).map(|rule| Command::DrainHost(Box::new(rule.clone()))).collect()
    }

    /// Like [`Self::state`], with the caller's permissions.
    pub(super) async fn state_for(&self, call: &Call<'_>) -> Result<HostState, NamingError> {
        let mut state = self.state(call.app).await?;
        for found in &mut state.instances {
            found.writable = self.is_drainable(call, &found.service());
        }
        Ok(state)
    }

    /// Returns this member's view, in which all instances are writable.
    pub(super) async fn state(&self, app: &NamingApi) -> Result<HostState, NamingError> {
        let mut state = HostState::default();
        for services in self.services.chunks(SERVICES_PER_STEP) {
            let keys = services.to_vec();
            let read = move |naming: &mut Naming, now| -> Vec<_> {
                keys.iter().map(|key| (naming.overridden_instances(key), naming.origins(now, key))).collect()
            };
            let details = app.naming.step(read).await?;
            for (key, (overridden, origins)) in services.iter().zip(details) {
                // Read after the origins, or an instance that expires in between would seem registered.
                if let Some(service) = app.published().get(key) {
                    state.add(self, &service.snapshot, &overridden, &origins);
                }
            }
            tokio::task::yield_now().await;
        }
        Ok(state)
    }
}

impl HostState {
    fn add(
        &mut self,
        host: &Host,
        service: &ServiceSnapshot,
        overridden: &BTreeMap<String, OverriddenInstance>,
        origins: &Origins,
    ) {
        let key = &service.key;
        let replacements = service.replacements(|one| host.has(one) || origins.is_departing(one));
        let mut irreplaceable = None;
        for instance in service.instances.iter().filter(|one| host.has(one)) {
            let overridden = overridden.get(&instance.metadata_id());
            let found = AddressInstance {
                namespace_id: key.namespace().to_owned(),
                group_name: key.group().to_owned(),
                service_name: key.name().to_owned(),
                writable: true,
                available_elsewhere: replacements.count_for(instance),
                instance: InstanceState {
                    registered: overridden.map(|one| (&*one.registered).into()),
                    overrides: Some(overridden.map(Into::into).unwrap_or_default()),
                    origin: Some(origins.of(instance)),
                    check: CheckProgress::of(service, instance, Vec::new()),
                    ..InstanceState::from(&**instance)
                },
            };
            if found.lacks_replacement() {
                irreplaceable = Some(instance);
            }
            self.instances.push(found);
        }
        let others = service.instances.iter().filter(|one| !host.has(one));
        self.refusals.extend(irreplaceable.map(|drained| DrainRefusal {
            namespace_id: key.namespace().to_owned(),
            group_name: key.group().to_owned(),
            service_name: key.name().to_owned(),
            others: UnfitReplacements::count(drained, others, origins),
        }));
    }

    /// Returns the service and the `ip:port:cluster` of each instance that the caller may change, and that
    /// `is_selected`.
    pub(super) fn targets(
        &self,
        is_selected: impl Fn(&AddressInstance) -> bool,
    ) -> impl Iterator<Item = (ServiceKey, String)> {
        self.instances.iter().filter(move |found| found.writable && is_selected(found)).map(|found| {
            let InstanceState { ip, port, cluster_name, .. } = &found.instance;
            (found.service(), Instance::metadata_id_of(ip, *port, cluster_name))
        })
    }
}
