//! Requests about one service.

use crate::Failure;
use crate::node_api::NodeClient;
use crate::node_error::RequestFailure;
use muster_api::Route;
use muster_api::common::ServiceParams;
use muster_api::naming::{
    CreateService, DeleteService, DeregisterInstance, GetServiceState, InstanceParams, InstanceState, Pairs,
    PatchInstance, ReadConsistency, RegisterInstance, RegistrationParams, RemoveCheck, RemoveOverrides,
    ServiceContents, ServiceSettingsParams, UndoCheck, UpdateInstance, UpdateService, UpdateServiceCluster,
    ValidateCheck, ValidatedCheck,
};
use muster_api::views::{CheckTest, TestCheck};
use muster_base::shell;
use muster_core::base::ids::ServiceKey;
use muster_core::model::service::{
    CheckerSettings, ClusterSettings, DATABASE_CHECKERS, FOLLOW_REPLICATION, SETTING_REPLICATION,
};
use muster_core::naming::OverrideField;
use serde_json::json;

/// A change to a service, which can be planned before it is sent.
#[derive(Clone, Debug)]
pub enum Request {
    SaveService { state: ServiceContents, exists: bool },
    DeleteService,
    ReplaceCheck { cluster: String, check: ClusterSettings },
    RemoveCheck { cluster: String },
    UndoCheck { cluster: String },
    Register { instance: InstanceState, ephemeral: bool },
    Update { instance: InstanceState, ephemeral: bool },
    Deregister { instance: InstanceState, ephemeral: bool },
    Patch { instance: InstanceState, enabled: Option<bool>, weight: Option<f64>, metadata: Option<Pairs> },
    RemoveOverrides { instance: InstanceState, fields: Vec<OverrideField> },
}

impl Request {
    /// Creates a service, or replaces its threshold, metadata and selector.
    pub fn save_service(state: &ServiceContents, exists: bool) -> Self {
        Self::SaveService { state: state.clone(), exists }
    }

    /// Sets the check and the metadata of a service cluster.
    pub fn replace_check(cluster: &str, check: &ClusterSettings) -> Self {
        Self::ReplaceCheck { cluster: cluster.to_owned(), check: check.clone() }
    }

    pub fn remove_check(cluster: &str) -> Self {
        Self::RemoveCheck { cluster: cluster.to_owned() }
    }

    pub fn register(instance: &InstanceState, ephemeral: bool) -> Self {
        Self::Register { instance: instance.clone(), ephemeral }
    }

    /// Overrides all values of an instance, which need not be registered.
    pub fn update(instance: &InstanceState, ephemeral: bool) -> Self {
        Self::Update { instance: instance.clone(), ephemeral }
    }

    pub fn deregister(instance: &InstanceState, ephemeral: bool) -> Self {
        Self::Deregister { instance: instance.clone(), ephemeral }
    }

    /// Overrides the given values of an instance.
    pub fn patch(
        instance: &InstanceState,
        enabled: Option<bool>,
        weight: Option<f64>,
        metadata: Option<&Pairs>,
    ) -> Self {
        Self::Patch { instance: instance.clone(), enabled, weight, metadata: metadata.cloned() }
    }

    pub fn remove_overrides(instance: &InstanceState, fields: &[OverrideField]) -> Self {
        Self::RemoveOverrides { instance: instance.clone(), fields: fields.to_vec() }
    }
}

/// Adds the stored metadata of a service cluster to that of `check`. A first check gets the default options
/// too.
pub fn with_stored_metadata(
    state: &ServiceContents,
    cluster: &str,
    check: &ClusterSettings,
) -> ClusterSettings {
    let stored = state.check(cluster).filter(|current| current.is_stored());
    let kept = stored.into_iter().flat_map(|stored| &stored.metadata).map(|(key, value)| (&**key, &**value));
    let check = ClusterSettings { metadata: kept.chain(check.metadata.iter()).collect(), ..check.clone() };
    if lacks_own_check(state, cluster) { check.with_default_options() } else { check }
}

/// Returns a database check with the setting `replication`, unless it names one or needs none.
///
/// The first such check of a service follows the replication. Any other keeps the
/// setting of the check that it replaces, or takes that of another service cluster.
pub fn with_replication(
    state: &ServiceContents,
    cluster: &str,
    check: &ClusterSettings,
) -> Option<ClusterSettings> {
    if !check.checker.can_follow_replication() || check.checker.settings.contains_key(SETTING_REPLICATION) {
        return None;
    }
    let stored = state.checks.iter().filter(|one| one.is_stored() && DATABASE_CHECKERS.contains(&one.kind()));
    let value = match stored.min_by_key(|one| one.cluster_name != cluster) {
        Some(stored) => stored.health_checker.settings.get(SETTING_REPLICATION)?.as_str()?,
        None => FOLLOW_REPLICATION,
    };
    let mut check = check.clone();
    check.checker.settings.insert(SETTING_REPLICATION.into(), value.into());
    Some(check)
}

/// Returns whether a service cluster has no stored check, or `NONE`.
fn lacks_own_check(state: &ServiceContents, cluster: &str) -> bool {
    state.check(cluster).is_none_or(|current| !current.is_stored() || current.kind() == "NONE")
}

/// Sends requests about one service.
#[derive(Debug)]
pub struct ServiceClient<'a> {
    pub server: &'a NodeClient,
    pub key: ServiceKey,
    /// If set, a state need not have the instances at other addresses.
    address: Option<String>,
}

impl<'a> ServiceClient<'a> {
    pub const fn new(server: &'a NodeClient, key: ServiceKey) -> Self {
        Self { server, key, address: None }
    }

    /// Returns a client that asks only for the instances at `address`.
    #[must_use]
    pub fn only_at(self, address: String) -> Self {
        Self { address: Some(address), ..self }
    }

    /// Returns the name, with its group and namespace unless they are the defaults.
    pub fn label(&self) -> String {
        let name = self.key.name();
        let group = self.key.group();
        let namespace = self.key.namespace();
        if self.key == ServiceKey::new("", "", name) {
            return name.to_owned();
        }
        format!("{name} (group {group}, namespace {namespace})")
    }

    /// Returns the arguments that select the service in a suggested command.
    pub fn arguments(&self) -> String {
        shell::select(self.key.namespace(), self.key.group(), self.key.name())
    }

    pub async fn send(&self, request: &Request) -> Result<(), RequestFailure> {
        let service = self.service();
        match request {
            Request::SaveService { state, exists } => {
                let settings = ServiceSettingsParams {
                    service,
                    protect_threshold: Some(state.protect_threshold),
                    metadata: Some(json!(state.metadata).to_string()),
                    selector: Some(json!(state.selector).to_string()),
                    ephemeral: Some(state.ephemeral),
                };
                if *exists {
                    self.write(UpdateService { settings, expected_version: None, replace_metadata: true })
                        .await
                } else {
                    self.write(CreateService { settings }).await
                }
            }
            Request::DeleteService => self.write(DeleteService { service }).await,
            Request::ReplaceCheck { cluster, check } => {
                let request = UpdateServiceCluster {
                    service,
                    cluster_name: cluster.clone(),
                    check_port: check.check_port,
                    use_instance_port4_check: check.use_instance_port,
                    health_checker: check.checker.to_json(),
                    metadata: Some(json!(check.metadata).to_string()),
                    expected_version: None,
                    replace_metadata: true,
                };
                self.write(request).await
            }
            Request::RemoveCheck { cluster } => {
                self.write(RemoveCheck { service, cluster_name: Some(cluster.clone()) }).await
            }
            Request::UndoCheck { cluster } => {
                self.write(UndoCheck { service, cluster_name: Some(cluster.clone()) }).await
            }
            Request::Register { instance, ephemeral } => {
                self.write(RegisterInstance { registration: self.registration(instance, *ephemeral) }).await
            }
            Request::Update { instance, ephemeral } => {
                self.write(UpdateInstance { registration: self.registration(instance, *ephemeral) }).await
            }
            Request::Deregister { instance, ephemeral } => {
                self.write(DeregisterInstance {
                    instance: self.instance(instance),
                    ephemeral: Some(*ephemeral),
                    remove_overrides: true,
                })
                .await
            }
            &Request::Patch { ref instance, enabled, weight, ref metadata } => {
                let instance = self.instance(instance);
                let metadata = metadata.as_ref().map(|metadata| json!(metadata).to_string());
                self.write(PatchInstance { instance, ephemeral: None, weight, enabled, metadata }).await
            }
            Request::RemoveOverrides { instance, fields } => {
                let fields = fields.iter().map(|field| field.as_str()).collect::<Vec<_>>().join(",");
                self.write(RemoveOverrides { instance: self.instance(instance), fields: Some(fields) }).await
            }
        }
    }

    async fn write(&self, request: impl Route) -> Result<(), RequestFailure> {
        self.server.call(&request).await.map(drop)
    }

    pub fn service(&self) -> ServiceParams {
        ServiceParams {
            namespace_id: Some(self.key.namespace().to_owned()),
            group_name: Some(self.key.group().to_owned()),
            service_name: self.key.name().to_owned(),
        }
    }

    pub fn instance(&self, instance: &InstanceState) -> InstanceParams {
        let cluster_name = Some(instance.cluster_name.clone());
        InstanceParams { service: self.service(), ip: instance.ip.clone(), port: instance.port, cluster_name }
    }

    pub fn registration(&self, instance: &InstanceState, ephemeral: bool) -> RegistrationParams {
        RegistrationParams {
            instance: self.instance(instance),
            ephemeral: Some(ephemeral),
            weight: Some(instance.values.weight),
            healthy: Some(instance.healthy),
            enabled: Some(instance.values.enabled),
            metadata: Some(json!(instance.values.metadata).to_string()),
        }
    }

    async fn fetch(&self, options: GetServiceState) -> Result<Option<ServiceContents>, RequestFailure> {
        Ok(self
            .server
            .call(&GetServiceState { service: self.service(), address: self.address.clone(), ..options })
            .await?
            .data)
    }

    /// Returns this node's view of the service, or `None` if it does not exist.
    pub async fn state(&self) -> Result<Option<ServiceContents>, RequestFailure> {
        self.fetch(GetServiceState::default()).await
    }

    /// Returns a state to base a write on: it includes every acknowledged write.
    pub async fn current_state(&self) -> Result<Option<ServiceContents>, RequestFailure> {
        let consistency = Some(ReadConsistency::Strong);
        self.fetch(GetServiceState { consistency, registered: true, ..GetServiceState::default() }).await
    }

    /// Like [`Self::current_state`], with the origin and the overrides of each instance.
    pub async fn current_state_with_origins(&self) -> Result<Option<ServiceContents>, RequestFailure> {
        let consistency = Some(ReadConsistency::Strong);
        let options =
            GetServiceState { consistency, registered: true, overrides: true, ..GetServiceState::default() };
        self.fetch(options).await
    }

    /// Like [`Self::state`], with the overrides of each instance.
    pub async fn state_with_overrides(&self) -> Result<Option<ServiceContents>, RequestFailure> {
        self.fetch(GetServiceState { overrides: true, ..GetServiceState::default() }).await
    }

    /// Like [`Self::state_with_overrides`], but includes every acknowledged write.
    pub async fn current_state_with_overrides(&self) -> Result<Option<ServiceContents>, RequestFailure> {
        let consistency = Some(ReadConsistency::Strong);
        self.fetch(GetServiceState { consistency, overrides: true, ..GetServiceState::default() }).await
    }

    /// Like [`Self::state_with_overrides`], with the concerns of each instance.
    pub async fn state_with_concerns(&self) -> Result<Option<ServiceContents>, RequestFailure> {
        self.fetch(GetServiceState { overrides: true, concerns: true, ..GetServiceState::default() }).await
    }

    /// Turns a missing service into an error.
    pub fn existing(&self, state: Option<ServiceContents>) -> Result<ServiceContents, Failure> {
        state.ok_or_else(|| {
            let name = self.key.name();
            let group = self.key.group();
            let namespace = self.key.namespace();
            Failure::failed(format!(
                "there is no service {name} in group {group} of namespace {namespace}; see \
                 `muster service list -n {namespace}`"
            ))
        })
    }

    /// Has the node probe an instance with `check`, and with the check in effect if `compare` is set.
    pub async fn test_check(
        &self,
        instance: &InstanceState,
        check: &ClusterSettings,
        compare: bool,
    ) -> Result<CheckTest, RequestFailure> {
        let request = TestCheck {
            service: self.service(),
            ip: instance.ip.clone(),
            port: instance.port,
            cluster_name: Some(instance.cluster_name.clone()),
            health_checker: check.checker.to_json(),
            use_instance_port4_check: Some(check.use_instance_port),
            check_port: Some(check.check_port),
            metadata: Some(json!(check.metadata).to_string()),
            compare: Some(compare),
            faults: None,
        };
        Ok(self.server.send(&request, |request| request.read_only()).await?.data)
    }

    /// Has the node validate a checker.
    pub async fn validate_check(
        &self,
        cluster: &str,
        checker: &CheckerSettings,
    ) -> Result<ValidatedCheck, RequestFailure> {
        let service = self.service();
        let cluster_name = Some(cluster.to_owned());
        let request = ValidateCheck { service, cluster_name, health_checker: checker.to_json() };
        Ok(self.server.call_plugin(&request, &checker.kind).await?.data)
    }
}
