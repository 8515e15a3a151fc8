//! Copies the settings, checks and persistent instances of services to the target.

use super::entry::{Kind, Label};
use super::report::Report;
use super::target::{Mode, is_bad_request};
use crate::source::{Instance, Record, Service, ServiceName};
use muster_api::import::{ImportInstance, ImportedInstanceResult, RemoveImportedInstance};
use muster_api::naming::{InstanceState, InstanceValues, Pairs, ServiceContents, format_address};
use muster_api::reasons::ErrorReason;
use muster_command::Failure;
use muster_command::node_api::NodeClient;
use muster_command::node_error::NodeError;
use muster_command::service_client::{Request, ServiceClient};
use muster_core::base::ids::ServiceKey;
use muster_core::migration::import::{ImportResult, ImportStatus};
use muster_core::model::instance::KEY_WARNING;
use muster_core::model::service::{ClusterSettings, Selector};
use muster_core::{model::validate, verdicts::facts};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The services of a source with all their instances.
#[derive(Clone, Default)]
pub(super) struct SourceServices(pub BTreeMap<ServiceName, (Option<Service>, Vec<Instance>)>);

/// A durable part of a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Part {
    Settings(Settings),
    Check(ClusterSettings),
    Instance(InstanceState),
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Settings {
    threshold: f32,
    metadata: Pairs,
    selector: Selector,
}

/// The durable parts of a service.
/// Parts are written in the order of their keys: a check precedes its instances.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct DurableService {
    pub ephemeral: bool,
    pub parts: BTreeMap<PartId, Part>,
    /// Addresses of the instances that start out unhealthy. Later changes are up to Muster's own checks.
    pub unhealthy: BTreeSet<String>,
    /// In a base: the parts that Nacos lost while Muster was writable.
    /// They are Muster's own, also after a switch back.
    pub kept: BTreeSet<PartId>,
}

impl DurableService {
    /// Returns whether it has or keeps the part `id`.
    pub(super) fn contains(&self, id: &PartId) -> bool {
        self.parts.contains_key(id) || self.kept.contains(id)
    }

    pub(super) fn has_instances(&self) -> bool {
        self.parts.keys().chain(&self.kept).any(|(kind, _)| *kind == Kind::Instance)
    }
}

/// The kind, and the cluster of a check or the address of an instance.
pub(super) type PartId = (Kind, String);

pub(super) fn label(service: &ServiceName, (kind, name): &PartId) -> Label {
    let path = format!("{}/{}/{}", service.namespace, service.group, service.name);
    let name = if name.is_empty() { path } else { format!("{name} of {path}") };
    Label { kind: *kind, namespace: service.namespace.clone(), name }
}

pub(super) fn client<'a>(server: &'a NodeClient, service: &ServiceName) -> ServiceClient<'a> {
    ServiceClient::new(server, ServiceKey::new(&service.namespace, &service.group, &service.name))
}

/// Removes the keys that Muster's checks publish.
fn own_metadata(metadata: &Pairs) -> Pairs {
    let mut metadata = metadata.clone();
    metadata.retain(|key, _| !facts::is_reserved(key) && key != KEY_WARNING);
    metadata
}

pub(super) fn instance_state(instance: &Instance) -> InstanceState {
    let Instance { weight, enabled, .. } = *instance;
    InstanceState {
        ip: instance.ip.clone(),
        port: instance.port,
        cluster_name: instance.cluster.clone(),
        healthy: true,
        values: InstanceValues { weight, enabled, metadata: own_metadata(&instance.metadata) },
        spared: false,
        check: Default::default(),
        origin: None,
        registered: None,
        overrides: None,
    }
}

/// Nacos lists a TCP check for every cluster. Leaving it out lets Muster's named checks apply.
fn is_default(check: &ClusterSettings) -> bool {
    *check == ClusterSettings { check_port: check.check_port, ..ClusterSettings::default() }
}

impl SourceServices {
    /// Keeps a service or an instance. Returns any other record.
    pub(super) fn take(&mut self, record: Record) -> Option<Record> {
        match record {
            Record::Service(service) => {
                let entry = self.0.entry(service.name.clone()).or_default();
                entry.0 = Some(service);
            }
            Record::Instance(instance) => {
                self.0.entry(instance.service.clone()).or_default().1.push(instance)
            }
            other => return Some(other),
        }
        None
    }

    /// Returns the services that have something durable, and notes what cannot be copied.
    pub(super) fn durable(&self, report: &mut Report) -> BTreeMap<ServiceName, DurableService> {
        let mut services = BTreeMap::new();
        for (name, (service, instances)) in &self.0 {
            let mut durable = DurableService::default();
            for instance in instances {
                let id = (Kind::Instance, format_address(&instance.ip, instance.port));
                if !instance.ephemeral {
                    durable.unhealthy.extend((!instance.healthy).then(|| id.1.clone()));
                    durable.parts.insert(id, Part::Instance(instance_state(instance)));
                } else if !instance.enabled {
                    report.note("ephemeral-disabled", label(name, &id).name);
                } else if instance.weight != 1.0 {
                    report.note("ephemeral-weight", label(name, &id).name);
                }
            }
            let declared = service.as_ref().and_then(|service| service.ephemeral);
            let checks = service.iter().flat_map(|service| &service.clusters);
            let checks: Vec<_> = checks.filter(|(_, check)| !is_default(check)).collect();
            durable.ephemeral =
                durable.parts.is_empty() && declared.unwrap_or(!instances.is_empty() || checks.is_empty());
            for (cluster, check) in checks {
                let id = (Kind::Check, cluster.clone());
                if durable.ephemeral {
                    report.note("ephemeral-check", label(name, &id).name);
                } else {
                    durable.parts.insert(id, Part::Check(check.clone()));
                }
            }
            let settings = service.as_ref().map_or_else(Settings::default, |service| Settings {
                threshold: service.protect_threshold,
                metadata: service.metadata.clone(),
                selector: service.selector.clone(),
            });
            // Stored settings turn the protection threshold on, even one of 0. Nacos lists the defaults for a
            // service that has none, and stores them along with a check.
            if settings != Settings::default() || durable.parts.keys().any(|(kind, _)| *kind == Kind::Check) {
                let id = (Kind::Service, String::new());
                if durable.ephemeral {
                    report.note("ephemeral-settings", label(name, &id).name);
                }
                durable.parts.insert(id, Part::Settings(settings));
            }
            if !durable.parts.is_empty() {
                services.insert(name.clone(), durable);
            }
        }
        services
    }
}

/// A service on the target.
struct TargetService<'a> {
    client: ServiceClient<'a>,
    state: Option<ServiceContents>,
    /// Positions in `state` by address.
    instances: BTreeMap<String, usize>,
}

impl<'a> TargetService<'a> {
    fn new(client: ServiceClient<'a>, state: Option<ServiceContents>) -> Self {
        let instances =
            state.iter().flat_map(|state| &state.instances).map(InstanceState::address).zip(0..).collect();
        Self { client, state, instances }
    }

    fn instance(&self, address: &str) -> Option<&InstanceState> {
        self.state.as_ref()?.instances.get(*self.instances.get(address)?)
    }

    fn settings(&self) -> Option<Settings> {
        let state = self.state.as_ref()?;
        let expression = state.selector.expression.as_deref().unwrap_or_default();
        let selector = Selector::parse(&state.selector.kind, expression).unwrap_or_default();
        Some(Settings {
            threshold: state.protect_threshold as f32,
            metadata: state.metadata.clone(),
            selector,
        })
    }

    /// Returns whether the target has `part`, or lacks it if that is `None`. Fails for an invalid check.
    async fn has(&self, (kind, name): &PartId, part: Option<&Part>) -> Result<bool, Failure> {
        let check = self.state.as_ref().and_then(|state| state.check(name)).filter(|check| check.is_stored());
        Ok(match part {
            None if *kind == Kind::Service => self.settings().unwrap_or_default() == Settings::default(),
            None if *kind == Kind::Check => check.is_none(),
            None => self.instance(name).is_none(),
            Some(Part::Settings(settings)) => self.settings().as_ref() == Some(settings),
            Some(Part::Check(wanted)) => {
                let port = (!wanted.use_instance_port).then_some(wanted.check_port);
                self.client.validate_check(name, &wanted.checker).await?.stored
                    && check.is_some_and(|check| {
                        check.port == port && wanted.metadata == check.metadata.iter().collect()
                    })
            }
            Some(Part::Instance(wanted)) => self.instance(name).is_some_and(|current| {
                let values =
                    InstanceValues { metadata: own_metadata(&current.values.metadata), ..current.values };
                current.cluster_name == wanted.cluster_name && values == wanted.values
            }),
        })
    }

    /// Compares three ways: a part may be replaced if the target still has what was copied before.
    async fn compare(
        &self,
        id: &PartId,
        part: Option<&Part>,
        before: Option<&Part>,
    ) -> Result<ImportResult, Failure> {
        if let Some(Part::Instance(instance)) = part {
            let InstanceValues { weight, metadata, .. } = &instance.values;
            validate::weight(*weight).map_err(Failure::failed)?;
            validate::instance(&instance.cluster_name, &metadata.iter().collect())
                .map_err(Failure::failed)?;
        }
        let is_blank = before.is_none() && part == Some(&Part::Settings(Settings::default()));
        Ok(if self.has(id, part).await? || (is_blank && self.state.is_some()) {
            ImportStatus::Unchanged.into()
        } else if !self.has(id, before).await? {
            ImportStatus::Conflicting.because("differs")
        } else if before.is_none() {
            ImportStatus::New.into()
        } else {
            ImportStatus::Changed.into()
        })
    }

    /// Registers `instance` if it is `wanted`, or else deregisters it.
    /// Returns false if a client has registered it.
    async fn write_instance(
        &self,
        instance: &InstanceState,
        wanted: bool,
        overwrite: bool,
    ) -> Result<bool, Failure> {
        let client = &self.client;
        let sent = if wanted {
            let registration = client.registration(instance, false);
            client.server.call(&ImportInstance { registration, overwrite: Some(overwrite) }).await
        } else {
            client.server.call(&RemoveImportedInstance { instance: client.instance(instance) }).await
        };
        match sent?.data {
            ImportedInstanceResult::Done => Ok(true),
            ImportedInstanceResult::RegisteredHere => Ok(false),
        }
    }

    /// Returns false if the part is an instance that a client has registered.
    async fn write(&self, id: &PartId, service: &DurableService, overwrite: bool) -> Result<bool, Failure> {
        let (kind, name) = id;
        let save = |Settings { threshold, metadata, selector }| {
            let state = ServiceContents {
                ephemeral: service.ephemeral,
                protect_threshold: f64::from(threshold),
                metadata,
                selector: (&selector).into(),
                ..ServiceContents::default()
            };
            Request::save_service(&state, self.state.is_some())
        };
        let request = match (service.parts.get(id), self.instance(name)) {
            (Some(Part::Settings(settings)), _) => save(settings.clone()),
            (Some(Part::Check(check)), _) => Request::replace_check(name, check),
            (Some(Part::Instance(wanted)), current) => {
                let healthy = current.map_or(!service.unhealthy.contains(name), |current| current.healthy);
                let is_written = self
                    .write_instance(&InstanceState { healthy, ..wanted.clone() }, true, overwrite)
                    .await?;
                // An operator's update on Muster would hide the new values.
                let is_overridden = current.is_some_and(|current| {
                    let values =
                        InstanceValues { metadata: own_metadata(&current.values.metadata), ..current.values };
                    current.registered.as_ref() != Some(&values)
                });
                if !is_written || !is_overridden {
                    return Ok(is_written);
                }
                Request::update(wanted, false)
            }
            (None, _) if *kind == Kind::Service => save(Settings::default()),
            (None, _) if *kind == Kind::Check => Request::remove_check(name),
            (None, Some(current)) => return self.write_instance(current, false, false).await,
            (None, None) => return Ok(true),
        };
        self.client.send(&request).await?;
        Ok(true)
    }
}

/// Returns those of the parts `ids` that the target has, with any values.
pub(super) async fn existing(
    server: &NodeClient,
    name: &ServiceName,
    ids: &BTreeSet<PartId>,
) -> Result<BTreeSet<PartId>, Failure> {
    let mut found = BTreeSet::new();
    if ids.is_empty() {
        return Ok(found);
    }
    let client = client(server, name);
    let state = match client.current_state().await {
        Err(failure) if is_bad_request(&failure) => None,
        state => state?,
    };
    let target = TargetService::new(client, state);
    for id in ids {
        if !target.has(id, None).await? {
            found.insert(id.clone());
        }
    }
    Ok(found)
}

/// Compares or writes the parts in which `service` differs from `before`, which is what was copied last.
pub(super) async fn copy(
    server: &NodeClient,
    name: &ServiceName,
    service: &DurableService,
    before: &DurableService,
    mode: Mode,
) -> Result<Vec<(PartId, ImportResult)>, Failure> {
    let mut ids: BTreeSet<&PartId> = service.parts.keys().chain(before.parts.keys()).collect();
    ids.retain(|id| service.parts.get(id) != before.parts.get(id));
    let refuse_all =
        |result: ImportResult| Ok(ids.iter().map(|id| ((*id).clone(), result.clone())).collect());
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let client = client(server, name);
    // Which names are valid depends on the node's settings.
    let state = match client.current_state().await {
        Err(failure) if is_bad_request(&failure) => return refuse_all(refusal(&failure.error)),
        state => state?,
    };
    if let Some(state) = state.as_ref().filter(|state| state.ephemeral != service.ephemeral) {
        let kind = if state.ephemeral { "ephemeral" } else { "persistent" };
        let reason = format!("Muster has a service of {kind} instances with this name");
        return refuse_all(ImportResult::refused("invalid", reason));
    }
    let target = TargetService::new(client, state);
    let mut results = Vec::new();
    for id in ids {
        let attempt = async {
            let result = target.compare(id, service.parts.get(id), before.parts.get(id)).await?;
            if mode != Mode::Compare
                && result.status.is_written(mode.overwrites())
                && !target.write(id, service, mode.overwrites()).await?
            {
                return Ok(ImportStatus::Conflicting.because("registered-here"));
            }
            Ok::<_, Failure>(result)
        };
        let result = match attempt.await {
            Ok(result) => result,
            Err(failure) => {
                // It is a refusal of this part only if the node still responds.
                target.client.current_state().await?;
                match failure {
                    Failure::Request(request) => refusal(&request.error),
                    other => ImportResult::refused("invalid", other),
                }
            }
        };
        results.push((id.clone(), result));
    }
    Ok(results)
}

/// Returns the result for a part that the node has refused.
fn refusal(error: &NodeError) -> ImportResult {
    let relaxable = match error.reason() {
        Some(
            ErrorReason::ParameterTooLong { relaxable, .. }
            | ErrorReason::InvalidCharacters { relaxable, .. },
        ) => *relaxable,
        _ => false,
    };
    ImportResult { relaxable, ..ImportResult::refused("invalid", error) }
}
