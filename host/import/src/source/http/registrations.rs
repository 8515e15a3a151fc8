//! Registers ephemeral instances at a server, as an HTTP client does.

use super::Server;
use super::session::Reply;
use crate::source::error::Error;
use crate::source::record::{Instance, ServiceName};
use http::Method;
use muster_core::base::ids::GROUP_SEPARATOR;
use serde_json::json;

/// Result codes of a heartbeat, in v1 and v3. Source: Nacos `NamingResponseCode`, `ErrorCode`.
const BEAT_OK: [i64; 2] = [10200, 0];
const BEAT_NOT_FOUND: [i64; 2] = [20404, 21003];

/// The clients that have registered an address in a service.
/// Unlike the list of instances, this is not cached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Publishers {
    /// Whether a gRPC connection has.
    pub has_connection: bool,
    /// Whether the HTTP client has. All who register an address over HTTP are one client.
    pub has_http: bool,
    /// The time of the HTTP client's last registration or heartbeat in any service, by the server's clock.
    pub http_updated: Option<u64>,
}

impl Server {
    /// Returns the instances of a service, including those that a link has exported.
    ///
    /// # Errors
    /// Returns an error if a request fails.
    pub async fn instances(&self, service: &ServiceName) -> Result<Vec<Instance>, Error> {
        let detail = self.0.service(service).await?;
        Ok(detail.map(|detail| [detail.instances, detail.exported].concat()).unwrap_or_default())
    }

    /// Returns who has registered an address, or `None` if the server does not say.
    ///
    /// # Errors
    /// Returns an error if a request fails.
    pub async fn publishers(
        &self,
        service: &ServiceName,
        ip: &str,
        port: u16,
    ) -> Result<Option<Publishers>, Error> {
        let api = &self.0;
        let port = port.to_string();
        let base = api.pick("/v2/ns/client", "/v3/admin/ns/client");
        let query = [
            ("namespaceId", service.namespace.as_str()),
            ("groupName", &service.group),
            ("serviceName", &service.name),
            ("ip", ip),
            ("port", &port),
        ];
        let reply = api.session.get(&format!("{base}/service/publisher/list"), &query).await?;
        if reply.is_unsupported() {
            return Ok(None);
        }
        let ids: Vec<String> = reply.read(|list| {
            list.as_array()?.iter().map(|item| Some(item["clientId"].as_str()?.to_owned())).collect()
        })?;
        let (http, connections): (Vec<_>, Vec<_>) = ids.iter().partition(|id| id.contains('#'));
        let mut publishers = Publishers {
            has_connection: !connections.is_empty(),
            has_http: !http.is_empty(),
            http_updated: None,
        };
        if let Some(id) = http.first() {
            // The client may have expired since.
            let reply = api.session.get(base, &[("clientId", id)]).await?;
            publishers.http_updated = reply.read(|client| client["lastUpdatedTime"].as_u64()).ok();
        }
        Ok(Some(publishers))
    }

    /// Registers an ephemeral instance, in place of what the HTTP client with its address has in the service.
    ///
    /// # Errors
    /// Returns an error if the request fails or is refused.
    pub async fn register(&self, instance: &Instance) -> Result<(), Error> {
        let values = [
            ("weight", instance.weight.to_string()),
            ("healthy", instance.healthy.to_string()),
            ("enabled", instance.enabled.to_string()),
            ("metadata", json!(instance.metadata).to_string()),
        ];
        let form = values.each_ref().map(|(name, value)| (*name, value.as_str()));
        self.send_instance(Method::POST, self.instance_path(), instance, &form).await?.read(|_| Some(()))
    }

    /// Replaces what operators have set for an instance with its values.
    /// Nacos cannot remove a weight or flag.
    ///
    /// # Errors
    /// Returns an error if the request fails or is refused.
    pub async fn replace_overrides(&self, instance: &Instance) -> Result<(), Error> {
        let weight = instance.weight.to_string();
        let enabled = instance.enabled.to_string();
        let metadata = json!(instance.metadata).to_string();
        let form = [("weight", weight.as_str()), ("enabled", &enabled), ("metadata", &metadata)];
        let path = self.0.pick("/v1/ns/instance", "/v3/admin/ns/instance");
        self.send_instance(Method::PUT, path, instance, &form).await?.read(|_| Some(()))
    }

    /// Removes what the HTTP client with the instance's address has in the service.
    ///
    /// # Errors
    /// Returns an error if the request fails.
    pub async fn deregister(&self, instance: &Instance) -> Result<(), Error> {
        self.send_instance(Method::DELETE, self.instance_path(), instance, &[]).await?.read(|_| Some(()))
    }

    /// Sends a heartbeat, which makes the instance healthy but never registers it. Returns whether it exists.
    ///
    /// # Errors
    /// Returns an error if the request fails.
    pub async fn beat(&self, instance: &Instance) -> Result<bool, Error> {
        let (method, path, form) = self.0.pick(
            (Method::PUT, "/v1/ns/instance/beat", None),
            (Method::POST, self.instance_path(), Some(("heartBeat", "true"))),
        );
        let reply = self.send_instance(method, path, instance, form.as_slice()).await?;
        match reply.code() {
            Some(code) if BEAT_OK.contains(&code) => Ok(true),
            Some(code) if BEAT_NOT_FOUND.contains(&code) => Ok(false),
            _ => reply.read(|_| None),
        }
    }

    fn instance_path(&self) -> &'static str {
        self.0.pick("/v1/ns/instance", "/v3/client/ns/instance")
    }

    async fn send_instance(
        &self,
        method: Method,
        path: &str,
        instance: &Instance,
        form: &[(&str, &str)],
    ) -> Result<Reply, Error> {
        let ServiceName { namespace, group, name } = &instance.service;
        let grouped = format!("{group}{GROUP_SEPARATOR}{name}");
        let query = [
            ("namespaceId", namespace.as_str()),
            ("groupName", group),
            ("serviceName", self.0.pick(&grouped, name)),
            ("clusterName", &instance.cluster),
            ("ip", &instance.ip),
            ("port", &instance.port.to_string()),
            ("ephemeral", "true"),
        ];
        self.0.session.call(method, path, &query, form, &[]).await
    }
}
