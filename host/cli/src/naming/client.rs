//! Requests for one service, and its state as a node reports it.

use crate::node_api::NodeClient;
use crate::overrides::{InstanceOverrides, InstanceValues};
use http::Method;
use muster_core::ids::ServiceKey;
use muster_core::naming::OverrideField;
use muster_core::service::{CheckerSettings, ClusterSettings};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(crate) type Pairs = BTreeMap<String, String>;

/// A service with its checks and instances.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceState {
    pub namespace_id: String,
    pub group_name: String,
    pub service_name: String,
    pub ephemeral: bool,
    pub protect_threshold: f64,
    pub metadata: Pairs,
    pub selector: Value,
    pub checks: Vec<CheckState>,
    pub instances: Vec<InstanceState>,
}

impl ServiceState {
    pub(crate) fn check(&self, cluster: &str) -> Option<&CheckState> {
        self.checks.iter().find(|check| check.cluster_name == cluster)
    }
}

/// The effective check of a service cluster.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CheckState {
    pub cluster_name: String,
    pub health_checker: Value,
    pub port: Option<u16>,
    pub metadata: Pairs,
    pub source: Value,
    pub facts: Vec<String>,
    pub metrics: Vec<String>,
}

impl CheckState {
    /// Returns whether it was set through the API.
    pub(crate) fn is_stored(&self) -> bool {
        self.source["kind"] == "api"
    }

    pub(crate) fn kind(&self) -> &str {
        self.health_checker["type"].as_str().unwrap_or_default()
    }
}

/// An instance with its actual health.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InstanceState {
    pub ip: String,
    pub port: u16,
    pub cluster_name: String,
    pub healthy: bool,
    /// As reported to consumers.
    #[serde(flatten)]
    pub values: InstanceValues,
    /// The instance without operators' changes, if requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registered: Option<InstanceValues>,
    /// Operators' changes, if requested. Older nodes do not report them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overrides: Option<InstanceOverrides>,
}

impl InstanceState {
    pub(crate) fn address(&self) -> String {
        format_address(&self.ip, self.port)
    }

    pub(crate) fn health(&self) -> &'static str {
        if self.healthy { "healthy" } else { "unhealthy" }
    }

    fn fields(&self) -> Fields {
        vec![
            ("ip", self.ip.clone()),
            ("port", self.port.to_string()),
            ("clusterName", self.cluster_name.clone()),
        ]
    }
}

pub(crate) fn format_address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Formats pairs as `a=1 b=2`, or `-` if there are none.
pub(crate) fn format_pairs(pairs: &Pairs) -> String {
    or_dash(pairs.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" "))
}

pub(crate) fn or_dash(text: String) -> String {
    if text.is_empty() { "-".into() } else { text }
}

type Fields = Vec<(&'static str, String)>;

/// A request about a service.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    method: Method,
    path: &'static str,
    fields: Fields,
}

const SERVICE: &str = "/v3/admin/ns/service";
const INSTANCE: &str = "/v3/admin/ns/instance";

impl Request {
    /// Creates a service, or replaces its threshold, metadata and selector.
    pub(crate) fn save_service(state: &ServiceState, exists: bool) -> Self {
        let mut fields = vec![
            ("ephemeral", state.ephemeral.to_string()),
            ("protectThreshold", state.protect_threshold.to_string()),
            ("metadata", json!(state.metadata).to_string()),
        ];
        fields.extend(state.selector.is_object().then(|| ("selector", state.selector.to_string())));
        Self { method: if exists { Method::PUT } else { Method::POST }, path: SERVICE, fields }
    }

    pub(crate) fn delete_service() -> Self {
        Self { method: Method::DELETE, path: SERVICE, fields: Vec::new() }
    }

    /// Sets the check of a service cluster, and keeps the metadata that the cluster has in `state`.
    pub(crate) fn set_check(state: &ServiceState, cluster: &str, check: &ClusterSettings) -> Self {
        let metadata = state.check(cluster).map(|current| current.metadata.clone()).unwrap_or_default();
        Self::replace_check(
            cluster,
            &ClusterSettings { metadata: metadata.iter().collect(), ..check.clone() },
        )
    }

    /// Sets the check and the metadata of a service cluster.
    pub(crate) fn replace_check(cluster: &str, check: &ClusterSettings) -> Self {
        let mut fields = checker_fields(cluster, &check.checker);
        fields.extend([
            ("checkPort", check.check_port.to_string()),
            ("useInstancePort4Check", check.use_instance_port.to_string()),
            ("metadata", json!(check.metadata).to_string()),
        ]);
        Self { method: Method::PUT, path: "/v3/admin/ns/cluster", fields }
    }

    pub(crate) fn remove_check(cluster: &str) -> Self {
        let fields = vec![("clusterName", cluster.to_owned())];
        Self { method: Method::DELETE, path: "/v3/admin/muster/check", fields }
    }

    pub(crate) fn register(instance: &InstanceState, ephemeral: bool) -> Self {
        let InstanceValues { weight, enabled, metadata } = &instance.values;
        let mut fields = instance.fields();
        fields.extend([
            ("ephemeral", ephemeral.to_string()),
            ("healthy", instance.healthy.to_string()),
            ("weight", weight.to_string()),
            ("enabled", enabled.to_string()),
            ("metadata", json!(metadata).to_string()),
        ]);
        Self { method: Method::POST, path: INSTANCE, fields }
    }

    /// Overrides all values of an instance, which need not be registered.
    pub(crate) fn update(instance: &InstanceState, ephemeral: bool) -> Self {
        Self { method: Method::PUT, ..Self::register(instance, ephemeral) }
    }

    pub(crate) fn deregister(instance: &InstanceState, ephemeral: bool) -> Self {
        let mut fields = instance.fields();
        fields.push(("ephemeral", ephemeral.to_string()));
        Self { method: Method::DELETE, path: INSTANCE, fields }
    }

    /// Overrides the given values of an instance.
    pub(crate) fn patch(
        instance: &InstanceState,
        enabled: Option<bool>,
        weight: Option<f64>,
        metadata: Option<&Pairs>,
    ) -> Self {
        let mut fields = instance.fields();
        fields.extend(enabled.map(|enabled| ("enabled", enabled.to_string())));
        fields.extend(weight.map(|weight| ("weight", weight.to_string())));
        fields.extend(metadata.map(|metadata| ("metadata", json!(metadata).to_string())));
        Self { method: Method::PUT, path: "/v3/admin/ns/instance/partial", fields }
    }

    pub(crate) fn remove_overrides(instance: &InstanceState, removed: &[OverrideField]) -> Self {
        let mut fields = instance.fields();
        fields.push(("fields", removed.iter().map(|field| field.as_str()).collect::<Vec<_>>().join(",")));
        Self { method: Method::DELETE, path: "/v3/admin/muster/overrides", fields }
    }
}

fn checker_fields(cluster: &str, checker: &CheckerSettings) -> Fields {
    let mut object = json!(checker.settings);
    object["type"] = checker.kind.as_str().into();
    vec![("clusterName", cluster.to_owned()), ("healthChecker", object.to_string())]
}

/// Sends requests about one service.
#[derive(Debug)]
pub(crate) struct ServiceClient<'a> {
    pub server: &'a NodeClient,
    pub key: ServiceKey,
}

impl ServiceClient<'_> {
    /// Returns the name, with its group and namespace unless they are the defaults.
    pub(crate) fn label(&self) -> String {
        let (name, group, namespace) = (self.key.name(), self.key.group(), self.key.namespace());
        if self.key == ServiceKey::new("", "", name) {
            return name.to_owned();
        }
        format!("{name} (group {group}, namespace {namespace})")
    }

    pub(crate) async fn send(&self, request: &Request) -> Result<Value, String> {
        let key = &self.key;
        let service =
            [("namespaceId", key.namespace()), ("groupName", key.group()), ("serviceName", key.name())];
        let mut form = form_urlencoded::Serializer::new(String::new());
        let form = form.extend_pairs(service).extend_pairs(&request.fields).finish();
        self.server.send_form(request.method.clone(), request.path, form).await
    }

    async fn fetch(&self, fields: Fields) -> Result<Option<ServiceState>, String> {
        let request = Request { method: Method::GET, path: "/v3/admin/muster/service-state", fields };
        serde_json::from_value(self.send(&request).await?)
            .map_err(|error| format!("{}: unexpected response: {error}", self.server.url))
    }

    /// Returns this node's view of the service, or `None` if it does not exist.
    pub(crate) async fn state(&self) -> Result<Option<ServiceState>, String> {
        self.fetch(Vec::new()).await
    }

    /// Returns a state to base a write on: it includes every acknowledged write.
    pub(crate) async fn current_state(&self) -> Result<Option<ServiceState>, String> {
        self.fetch(vec![("consistency", "strong".into()), ("registered", "true".into())]).await
    }

    /// Like [`Self::state`], with the overrides of each instance.
    pub(crate) async fn state_with_overrides(&self) -> Result<Option<ServiceState>, String> {
        self.fetch(vec![("overrides", "true".into())]).await
    }

    /// Like [`Self::state_with_overrides`], but includes every acknowledged write.
    pub(crate) async fn current_state_with_overrides(&self) -> Result<Option<ServiceState>, String> {
        self.fetch(vec![("consistency", "strong".into()), ("overrides", "true".into())]).await
    }

    /// Turns a missing service into an error.
    pub(crate) fn existing(&self, state: Option<ServiceState>) -> Result<ServiceState, String> {
        state.ok_or_else(|| {
            let (name, group, namespace) = (self.key.name(), self.key.group(), self.key.namespace());
            format!("there is no service {name} in group {group} of namespace {namespace}; see `muster service list`")
        })
    }

    /// Has the node validate a checker, and returns whether it equals the stored one.
    pub(crate) async fn validate_check(
        &self,
        cluster: &str,
        checker: &CheckerSettings,
    ) -> Result<bool, String> {
        let fields = checker_fields(cluster, checker);
        let request = Request { method: Method::POST, path: "/v3/admin/muster/check/validate", fields };
        Ok(self.send(&request).await?["stored"] == true)
    }
}
