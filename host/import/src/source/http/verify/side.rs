//! Reads contents and instance lists from one server, as a client does.

use crate::source::http::Server;
use bytes::Bytes;
use http::StatusCode;
use muster_core::base::ids::{GROUP_SEPARATOR, PUBLIC};
use serde_json::Value;
use std::collections::BTreeMap;

/// Nacos 3's code for a missing resource.
const NOT_FOUND: i64 = 20004;

/// A server with Nacos's HTTP API.
pub trait Endpoint {
    /// Sends a GET with credentials. `path` is relative to the context path.
    /// Fails only if there is no response.
    fn get(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> impl Future<Output = Result<(StatusCode, Bytes), String>>;
}

impl Endpoint for Server {
    async fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<(StatusCode, Bytes), String> {
        let reply = self.0.session.get(path, query).await.map_err(|error| error.to_string())?;
        Ok((reply.status, reply.body))
    }
}

/// Why something could not be read. It never quotes a response, which may be a content.
#[derive(Debug, thiserror::Error)]
pub(super) enum Fault {
    #[error("no response from {side}: {reason}")]
    Unanswered { side: &'static str, reason: String },
    #[error("{side} answered GET {path} with HTTP {}{}", status.as_u16(), hint(*status))]
    Refused { side: &'static str, path: &'static str, status: StatusCode },
    #[error("{side} answered GET {path} in an unknown format")]
    Malformed { side: &'static str, path: &'static str },
    #[error("the pages of GET {path} at {side} lack some of the items that they count")]
    Incomplete { side: &'static str, path: &'static str },
    #[error("the source has no such namespace")]
    NoNamespace,
}

const fn hint(status: StatusCode) -> &'static str {
    match status.as_u16() {
        401 | 403 => "; log in as an administrator",
        410 => "; that API is switched off",
        _ => "",
    }
}

/// The generation of an API: that of Nacos 1 and 2, or that of Nacos 3.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Generation {
    V1,
    V3,
}

/// The name of a configuration or service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name {
    pub(super) namespace: String,
    pub(super) group: String,
    pub(super) name: String,
}

/// An entry of an instance list.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Host {
    pub(super) address: String,
    pub(super) cluster: String,
    pub(super) weight: f64,
    pub(super) healthy: bool,
    pub(super) enabled: bool,
    pub(super) metadata: BTreeMap<String, Value>,
}

impl Host {
    fn read(item: &Value) -> Option<Self> {
        let metadata =
            item["metadata"].as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
        Some(Self {
            address: format!("{}:{}", item["ip"].as_str()?, item["port"].as_u64()?),
            cluster: item["clusterName"].as_str()?.to_owned(),
            weight: item["weight"].as_f64()?,
            healthy: item["healthy"].as_bool()?,
            enabled: item["enabled"].as_bool()?,
            metadata: metadata.map(|(key, value)| (key.clone(), value.clone())).collect(),
        })
    }
}

/// Returns the namespace of a tenant.
pub(super) const fn namespace(tenant: &str) -> &str {
    if tenant.is_empty() { PUBLIC } else { tenant }
}

/// Returns the tenant under which Nacos 1 and 2 keep a namespace.
pub(super) fn tenant(namespace: &str) -> &str {
    if namespace == PUBLIC { "" } else { namespace }
}

pub(super) struct Side<'a, E> {
    pub(super) endpoint: &'a E,
    pub(super) label: &'static str,
    pub(super) listings: Generation,
    pub(super) reads: Generation,
}

pub(super) struct Answer {
    side: &'static str,
    path: &'static str,
    pub(super) status: StatusCode,
    body: Bytes,
}

impl Answer {
    fn into_body(self) -> Result<Bytes, Fault> {
        let Self { side, path, status, body } = self;
        if status == StatusCode::OK { Ok(body) } else { Err(Fault::Refused { side, path, status }) }
    }

    /// Converts the JSON body, or its `data` if it has an envelope.
    pub(super) fn read<T>(self, read: impl FnOnce(&Value) -> Option<T>) -> Result<T, Fault> {
        let malformed = Fault::Malformed { side: self.side, path: self.path };
        let json: Value = serde_json::from_slice(&self.into_body()?).unwrap_or_default();
        match json["code"].as_i64() {
            None => read(&json),
            Some(0 | 200) => read(&json["data"]),
            Some(_) => None,
        }
        .ok_or(malformed)
    }

    fn into_content(self) -> Result<Option<Bytes>, Fault> {
        self.read(|item| Some(Bytes::copy_from_slice(item["content"].as_str()?.as_bytes()))).map(Some)
    }
}

impl<E: Endpoint> Side<'_, E> {
    pub(super) async fn get(&self, path: &'static str, query: &[(&str, &str)]) -> Result<Answer, Fault> {
        let side = self.label;
        let response = Box::pin(self.endpoint.get(path, query)).await;
        let (status, body) = response.map_err(|reason| Fault::Unanswered { side, reason })?;
        Ok(Answer { side, path, status, body })
    }

    /// Returns the content that a client gets, or `None` if it is told that there is none.
    pub(super) async fn content(&self, name: &Name) -> Result<Option<Bytes>, Fault> {
        let id = ("dataId", name.name.as_str());
        let group = name.group.as_str();
        if self.reads == Generation::V1 {
            let answer = self
                .get("/v1/cs/configs", &[id, ("group", group), ("tenant", tenant(&name.namespace))])
                .await?;
            let is_missing =
                answer.status == StatusCode::NOT_FOUND && answer.body.starts_with(b"config data not exist");
            return if is_missing { Ok(None) } else { answer.into_body().map(Some) };
        }
        let answer = self
            .get("/v3/client/cs/config", &[id, ("groupName", group), ("namespaceId", &name.namespace)])
            .await?;
        let is_missing =
            serde_json::from_slice::<Value>(&answer.body).is_ok_and(|json| json["code"] == NOT_FOUND);
        if is_missing { Ok(None) } else { answer.into_content() }
    }

    /// Returns the content under the tenant `public` of a Nacos 1 or 2, which gRPC clients can read.
    /// A plain GET would read the default tenant instead.
    pub(super) async fn literal_content(&self, name: &Name) -> Result<Option<Bytes>, Fault> {
        let query = [("show", "all"), ("dataId", &name.name), ("group", &name.group), ("tenant", PUBLIC)];
        let answer = self.get("/v1/cs/configs", &query).await?;
        if answer.status == StatusCode::OK && answer.body.is_empty() {
            Ok(None)
        } else {
            answer.into_content()
        }
    }

    /// Returns the instance list that a client gets.
    pub(super) async fn instances(&self, name: &Name) -> Result<Vec<Host>, Fault> {
        let grouped = format!("{}{GROUP_SEPARATOR}{}", name.group, name.name);
        let (path, service) = match self.reads {
            Generation::V1 => ("/v1/ns/instance/list", &grouped),
            Generation::V3 => ("/v3/client/ns/instance/list", &name.name),
        };
        let query =
            [("namespaceId", name.namespace.as_str()), ("groupName", &name.group), ("serviceName", service)];
        let answer = self.get(path, &query).await?;
        answer.read(|list| list.get("hosts").unwrap_or(list).as_array()?.iter().map(Host::read).collect())
    }
}
