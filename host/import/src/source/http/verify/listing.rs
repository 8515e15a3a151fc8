//! Lists the names that one server has. Clients have no API for this, so it uses that of operators.

use super::side::{Endpoint, Fault, Generation, Name, Side, namespace, tenant};
use http::StatusCode;
use muster_core::base::ids::PUBLIC;
use serde_json::Value;
use std::collections::BTreeSet;

/// The pages of Nacos 1 and 2 include the contents.
const PAGE_SIZE: u64 = 200;
const MAX_PASSES: usize = 4;

type Query<'a> = Vec<(&'a str, &'a str)>;

fn name(namespace: &str, group: &Value, name: &Value) -> Option<Name> {
    Some(Name { namespace: namespace.into(), group: group.as_str()?.into(), name: name.as_str()?.into() })
}

impl<E: Endpoint> Side<'_, E> {
    /// Reads all pages.
    /// A deletion between two pages hides another item, so it starts again if the total falls.
    async fn list<T: Ord>(
        &self,
        (path, query): (&'static str, Query<'_>),
        read: impl Fn(&Value) -> Option<T>,
    ) -> Result<BTreeSet<T>, Fault> {
        let mut found = BTreeSet::new();
        let size = PAGE_SIZE.to_string();
        for _ in 0..MAX_PASSES {
            let known = found.len();
            let mut total = 0;
            let mut has_shrunk = false;
            for number in 1u64.. {
                let text = number.to_string();
                let query = [query.as_slice(), &[("pageNo", &text), ("pageSize", &size)]].concat();
                let (count, items) = self.get(path, &query).await?.read(|page| {
                    let items = page["pageItems"].as_array().or(page["serviceList"].as_array());
                    let items: Option<Vec<T>> = items.into_iter().flatten().map(&read).collect();
                    page["totalCount"].as_u64().or(page["count"].as_u64()).zip(items)
                })?;
                has_shrunk |= count < total;
                total = count;
                let is_last = items.is_empty() || number * PAGE_SIZE >= total;
                found.extend(items);
                if is_last {
                    break;
                }
            }
            if found.len() as u64 >= total && (!has_shrunk || found.len() == known) {
                return Ok(found);
            }
        }
        Err(Fault::Incomplete { side: self.label, path })
    }

    fn config_listing<'a>(&self, id: &'a str) -> (&'static str, Query<'a>) {
        match self.listings {
            Generation::V1 => search("accurate", tenant(id)),
            Generation::V3 => (
                "/v3/admin/cs/config/list",
                vec![("search", "accurate"), ("dataId", ""), ("groupName", ""), ("namespaceId", id)],
            ),
        }
    }

    fn service_listing<'a>(&self, id: &'a str) -> (&'static str, Query<'a>) {
        let (path, hide_empty) = match self.listings {
            Generation::V1 => ("/v1/ns/catalog/services", "hasIpCount"),
            Generation::V3 => ("/v3/admin/ns/service/list", "ignoreEmptyService"),
        };
        (path, vec![("namespaceId", id), ("withInstances", "false"), (hide_empty, "false")])
    }

    /// Returns the `functionMode`, if the server really lacks the other half. Nacos 2.2 serves both.
    pub(super) async fn only_function(&self) -> Result<Option<String>, Fault> {
        let path = match self.listings {
            Generation::V1 => "/v1/console/server/state",
            Generation::V3 => "/v3/admin/core/state",
        };
        let state = self.get(path, &[]).await?;
        let mode = state.read(|state| Some(state["function_mode"].as_str().map(str::to_owned)))?;
        let (path, mut query) = match mode.as_deref() {
            Some("config") => self.service_listing(PUBLIC),
            Some("naming") => self.config_listing(PUBLIC),
            _ => return Ok(None),
        };
        query.extend([("pageNo", "1"), ("pageSize", "1")]);
        let is_missing = self.get(path, &query).await?.status == StatusCode::NOT_FOUND;
        Ok(mode.filter(|_| is_missing))
    }

    /// Returns the default namespace and those that were created. Muster also lists all that are used.
    pub(super) async fn namespaces(&self) -> Result<BTreeSet<String>, Fault> {
        let path = match self.listings {
            Generation::V1 => "/v1/console/namespaces",
            Generation::V3 => "/v3/admin/core/namespace/list",
        };
        self.get(path, &[]).await?.read(|list| {
            let ids = list.as_array()?.iter().map(|item| item["namespace"].as_str());
            ids.chain([Some(PUBLIC)]).map(|id| Some(namespace(id?).to_owned())).collect()
        })
    }

    /// Returns the namespaces in which a Nacos 1 or 2 has configurations.
    pub(super) async fn config_tenants(&self) -> Result<BTreeSet<String>, Fault> {
        let read =
            |item: &Value| name(item["tenant"].as_str().unwrap_or_default(), &item["group"], &item["dataId"]);
        let names = self.list(search("blur", "*"), read).await?;
        Ok(names.iter().map(|name| namespace(&name.namespace).to_owned()).collect())
    }

    /// Returns the namespaces in which a Nacos 1 or 2 has services.
    pub(super) async fn service_namespaces(&self) -> Result<BTreeSet<String>, Fault> {
        self.get("/v1/ns/service/names", &[]).await?.read(|json| {
            let namespaces = json.get("services").or(json.get("META-INF/services"))?.as_object()?;
            Some(namespaces.keys().map(|id| namespace(id).to_owned()).collect())
        })
    }

    pub(super) async fn configs(&self, id: &str) -> Result<BTreeSet<Name>, Fault> {
        let read = |item: &Value| name(id, item.get("groupName").unwrap_or(&item["group"]), &item["dataId"]);
        self.list(self.config_listing(id), read).await
    }

    /// Returns what a Nacos 1 or 2 has under the tenant `public`.
    /// Later versions list the default tenant instead.
    pub(super) async fn literal_configs(&self) -> Result<BTreeSet<Name>, Fault> {
        let read =
            |item: &Value| name(item["tenant"].as_str().unwrap_or_default(), &item["group"], &item["dataId"]);
        let mut names = self.list(search("accurate", PUBLIC), read).await?;
        names.retain(|name| name.namespace == PUBLIC);
        Ok(names)
    }

    pub(super) async fn services(&self, id: &str) -> Result<BTreeSet<Name>, Fault> {
        self.list(self.service_listing(id), |item| name(id, &item["groupName"], &item["name"])).await
    }
}

fn search<'a>(kind: &'a str, tenant: &'a str) -> (&'static str, Query<'a>) {
    ("/v1/cs/configs", vec![("search", kind), ("dataId", ""), ("group", ""), ("tenant", tenant)])
}
