//! Reads services and instances through the catalog, which includes disabled instances and ignores the
//! protection threshold.

use super::api::{Api, PAGE_SIZE, text};
use super::servers::NOT_FOUND_SUFFIX;
use super::session::Reply;
use crate::source::error::Error;
use crate::source::notice::NoticeKind;
use crate::source::record::{Instance, Service, ServiceName};
use muster_core::base::ids::{GROUP_SEPARATOR, PUBLIC};
use muster_core::config::canonical_namespace;
use muster_core::model::instance::KEY_COPY;
use muster_core::model::service::{CheckerSettings, ClusterSettings, Selector};
use serde_json::Value;
use std::collections::BTreeMap;

/// Large enough to get all instances of a cluster in one consistent page.
const ALL_INSTANCES: &str = "1000000";
/// Placeholder that Muster returns for a health check's secret.
const REDACTED: &str = "******";

pub(super) struct ServiceDetail {
    pub(super) service: Service,
    pub(super) instances: Vec<Instance>,
    /// The instances that a two-way link has exported to the server. They are never imported.
    pub(super) exported: Vec<Instance>,
    pub(super) notices: Vec<NoticeKind>,
}

impl ServiceDetail {
    /// Sets whether the service is ephemeral, if its instances tell.
    pub(super) fn derive_kind(&mut self) {
        if !self.instances.is_empty() || !self.exported.is_empty() {
            self.service.ephemeral = Some(self.instances.iter().all(|instance| instance.ephemeral));
        }
    }
}

/// Returns whether a reply says that the service or cluster does not exist. The status varies by version.
fn is_gone(reply: &Reply) -> bool {
    matches!(reply.status.as_u16(), 400 | 404 | 500)
        && (reply.code() == Some(21008) || reply.message.contains(NOT_FOUND_SUFFIX))
}

/// Flattens an object to strings, without its nulls.
fn strings(object: &Value) -> BTreeMap<String, String> {
    let members = object.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
    members
        .map(|(key, value)| (key.clone(), value.as_str().map_or_else(|| value.to_string(), str::to_owned)))
        .collect()
}

fn cluster(item: &Value) -> Option<ClusterSettings> {
    let mut settings = strings(&item["healthChecker"]);
    let port = item["healthyCheckPort"].as_u64().or_else(|| item["defaultCheckPort"].as_u64());
    let use_instance_port =
        item["useInstancePortForCheck"].as_bool().or_else(|| item["useIPPort4Check"].as_bool());
    let defaults = ClusterSettings::default();
    Some(ClusterSettings {
        check_port: port.map_or(Some(defaults.check_port), |port| port.try_into().ok())?,
        use_instance_port: use_instance_port.unwrap_or(defaults.use_instance_port),
        checker: settings.remove("type").map_or(defaults.checker, |kind| CheckerSettings { kind, settings }),
        metadata: strings(&item["metadata"]).into_iter().collect(),
    })
}

fn service(name: &ServiceName, detail: &Value) -> Option<ServiceDetail> {
    let item = detail.get("service").unwrap_or(detail);
    let clusters: Option<BTreeMap<String, ClusterSettings>> = match detail["clusters"].as_array() {
        Some(list) => {
            list.iter().map(|item| Some((item["name"].as_str()?.to_owned(), cluster(item)?))).collect()
        }
        None => detail["clusterMap"]
            .as_object()?
            .iter()
            .map(|(name, item)| Some((name.clone(), cluster(item)?)))
            .collect(),
    };
    let clusters = clusters?;
    let mut notices = Vec::new();
    let selector = Selector::parse(&text(&item["selector"], "type"), &text(&item["selector"], "expression"));
    notices.extend(selector.is_err().then_some(NoticeKind::UnsupportedSelector));
    let settings = clusters.values().flat_map(|cluster| cluster.checker.settings.values());
    notices.extend(settings.filter(|value| *value == REDACTED).map(|_| NoticeKind::RedactedSecret));
    let service = Service {
        name: name.clone(),
        ephemeral: item["ephemeral"].as_bool(),
        protect_threshold: item["protectThreshold"].as_f64()? as f32,
        metadata: strings(&item["metadata"]),
        selector: selector.unwrap_or_default(),
        clusters,
    };
    Some(ServiceDetail { service, instances: Vec::new(), exported: Vec::new(), notices })
}

/// Reads a service of an overview, which does not say whether its instances are ephemeral.
fn overview_item(namespace: &str, item: &mut Value) -> Option<(ServiceName, Vec<Instance>)> {
    let group = item["groupName"].as_str()?.to_owned();
    let name = item["serviceName"].as_str()?.to_owned();
    let name = ServiceName { namespace: namespace.to_owned(), group, name };
    let mut instances = Vec::new();
    for (cluster, details) in item.get_mut("clusterMap")?.as_object_mut()? {
        for host in details.get_mut("hosts")?.as_array_mut()? {
            let fields = host.as_object_mut()?;
            let healthy = fields.remove("valid")?;
            fields.extend([("healthy".to_owned(), healthy), ("ephemeral".to_owned(), true.into())]);
            instances.push(instance(&name, cluster, host)?);
        }
    }
    Some((name, instances))
}

fn instance(service: &ServiceName, cluster: &str, item: &Value) -> Option<Instance> {
    Some(Instance {
        service: service.clone(),
        cluster: cluster.to_owned(),
        ip: item["ip"].as_str()?.to_owned(),
        port: item["port"].as_u64()?.try_into().ok()?,
        weight: item["weight"].as_f64()?,
        healthy: item["healthy"].as_bool()?,
        enabled: item["enabled"].as_bool()?,
        ephemeral: item["ephemeral"].as_bool()?,
        metadata: strings(&item["metadata"]),
    })
}

impl Api {
    /// Returns the namespaces that have services, including those that were never created. Nacos 3 cannot.
    pub(super) async fn service_namespaces(&self) -> Result<Vec<String>, Error> {
        if self.is_v3 && !self.version.starts_with("muster") {
            return Ok(Vec::new());
        }
        let reply = self.session.get("/v1/ns/service/names", &[]).await?;
        if reply.is_unsupported() {
            return Ok(Vec::new());
        }
        reply.read(|names| {
            let namespaces = names.get("services").or_else(|| names.get("META-INF/services"))?.as_object()?;
            let used = namespaces
                .iter()
                .filter(|(_, names)| names.as_array().is_some_and(|names| !names.is_empty()));
            Some(used.map(|(id, _)| canonical_namespace(id).to_owned()).collect())
        })
    }

    pub(super) async fn service_names(&self, namespace: &str) -> Result<Vec<ServiceName>, Error> {
        let hide_empty = self.pick("hasIpCount", "ignoreEmptyService");
        let query = [("namespaceId", namespace), ("withInstances", "false"), (hide_empty, "false")];
        let read = |item: &Value| {
            let group = item["groupName"].as_str()?.to_owned();
            let name = item["name"].as_str()?.to_owned();
            Some((ServiceName { namespace: namespace.to_owned(), group, name }, ()))
        };
        let path = self.pick("/v1/ns/catalog/services", "/v3/admin/ns/service/list");
        Ok(self.list(path, &query, PAGE_SIZE, &read).await?.into_keys().collect())
    }

    /// Returns whether the server lists the services of any of `namespaces`.
    /// After an error, that tells a single failure from an outage.
    pub(super) async fn lists_services(&self, namespaces: &[String]) -> bool {
        let path = self.pick("/v1/ns/catalog/services", "/v3/admin/ns/service/list");
        for id in namespaces {
            let query = [
                ("namespaceId", id.as_str()),
                ("withInstances", "false"),
                ("pageNo", "1"),
                ("pageSize", "1"),
            ];
            let Ok(reply) = self.session.get(path, &query).await else { return false };
            if reply.read(|page| page.is_object().then_some(())).is_ok() {
                return true;
            }
        }
        false
    }

    /// Like [`Self::lists_services`], for all namespaces that the server names.
    pub(super) async fn lists_any_services(&self) -> bool {
        let Ok(created) = self.namespaces().await else { return false };
        let mut ids = vec![PUBLIC.to_owned()];
        ids.extend(created.namespaces.into_iter().map(|namespace| namespace.id));
        ids.extend(self.service_namespaces().await.unwrap_or_default());
        self.lists_services(&ids).await
    }

    /// Returns the instances of all services of a namespace from one request, or `None` if the server cannot.
    pub(super) async fn overview(
        &self,
        namespace: &str,
    ) -> Result<Option<Vec<(ServiceName, Vec<Instance>)>>, Error> {
        let query = [
            ("namespaceId", namespace),
            ("withInstances", "true"),
            ("pageNo", "1"),
            ("pageSize", ALL_INSTANCES),
        ];
        let reply = self.session.get("/v1/ns/catalog/services", &query).await?;
        let read = |item: &Value| overview_item(namespace, &mut item.clone());
        Ok(reply.read(|list| list.as_array()?.iter().map(read).collect()).ok())
    }

    fn service_query(&self, name: &ServiceName) -> [(&'static str, String); 3] {
        // Nacos 1 reads the group only from the name.
        let grouped = format!("{}{GROUP_SEPARATOR}{}", name.group, name.name);
        [
            ("namespaceId", name.namespace.clone()),
            ("groupName", name.group.clone()),
            ("serviceName", self.pick(grouped, name.name.clone())),
        ]
    }

    /// Returns a service without its instances, or `None` if it no longer exists.
    pub(super) async fn settings(&self, name: &ServiceName) -> Result<Option<ServiceDetail>, Error> {
        let query = self.service_query(name);
        let query = query.each_ref().map(|(key, value)| (*key, value.as_str()));
        let reply =
            self.session.get(self.pick("/v1/ns/catalog/service", "/v3/admin/ns/service"), &query).await?;
        if is_gone(&reply) {
            return Ok(None);
        }
        reply.read(|detail| service(name, detail)).map(Some)
    }

    /// Returns a service with its instances, or `None` if it no longer exists.
    pub(super) async fn service(&self, name: &ServiceName) -> Result<Option<ServiceDetail>, Error> {
        let Some(mut detail) = self.settings(name).await? else { return Ok(None) };
        let query = self.service_query(name);
        let query = query.each_ref().map(|(key, value)| (*key, value.as_str()));
        for cluster in detail.service.clusters.keys() {
            let mut query = query.to_vec();
            query.push(("clusterName", cluster));
            if !self.is_v3 {
                query.extend([("pageNo", "1"), ("pageSize", ALL_INSTANCES)]);
            }
            let path = self.pick("/v1/ns/catalog/instances", "/v3/admin/ns/instance/list");
            let reply = self.session.get(path, &query).await?;
            if is_gone(&reply) {
                continue;
            }
            let instances: Vec<Instance> = reply.read(|data| {
                let is_whole = |list: &&Vec<Value>| data["count"] == list.len();
                let list = data.as_array().or_else(|| data["list"].as_array().filter(is_whole))?;
                list.iter().map(|item| instance(name, cluster, item)).collect()
            })?;
            for instance in instances {
                let is_exported = instance.ephemeral && instance.metadata.contains_key(KEY_COPY);
                if is_exported { &mut detail.exported } else { &mut detail.instances }.push(instance);
            }
        }
        detail.derive_kind();
        Ok(Some(detail))
    }
}
