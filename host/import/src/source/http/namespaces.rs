//! Lists namespaces, including those that have configurations although they were never created.

use super::api::{Api, UsedTenants, text};
use super::configs::CONTENT_PAGE_SIZE;
use crate::source::error::Error;
use crate::source::record::Namespace;
use muster_core::base::ids::PUBLIC;
use muster_core::config::canonical_namespace;
use serde_json::Value;
use std::collections::BTreeSet;

const PATH: &str = "/v1/cs/configs";
const ALL_TENANTS: [(&str, &str); 4] = [("search", "blur"), ("dataId", ""), ("group", ""), ("tenant", "*")];

/// The namespaces that were created, without the default one.
pub(super) struct Created {
    pub(super) namespaces: Vec<Namespace>,
    /// The number of configurations in them and in the default namespace.
    pub(super) config_count: u64,
}

impl Api {
    pub(super) async fn namespaces(&self) -> Result<Created, Error> {
        let read = |item: &Value| {
            let id = canonical_namespace(item["namespace"].as_str()?).to_owned();
            let name =
                item["namespaceShowName"].as_str().filter(|name| !name.is_empty()).unwrap_or(&id).to_owned();
            Some(Namespace { id, name, description: text(item, "namespaceDesc"), declared: true })
        };
        let path = self.pick("/v1/console/namespaces", "/v3/admin/core/namespace/list");
        self.session.get(path, &[]).await?.read(|list| {
            let list = list.as_array()?;
            let mut namespaces: Vec<Namespace> = list.iter().map(read).collect::<Option<_>>()?;
            namespaces.retain(|namespace| namespace.id != PUBLIC);
            let counts = list.iter().filter_map(|item| item["configCount"].as_u64());
            Some(Created { namespaces, config_count: counts.fold(0, u64::saturating_add) })
        })
    }

    /// Returns namespaces with configurations, among them all that were never created. Returns `None` if the
    /// server cannot list them, or does not allow it.
    ///
    /// The search returns every content, so it runs only when the number of configurations outside of the
    /// created namespaces has changed, or if `is_forced`.
    pub(super) async fn config_namespaces(
        &self,
        created: &Created,
        is_forced: bool,
    ) -> Result<Option<BTreeSet<String>>, Error> {
        if !self.has_configs {
            return Ok(Some(BTreeSet::new()));
        } else if self.is_v3 {
            return Ok(None);
        }
        let query = [&ALL_TENANTS[..], &[("pageNo", "1"), ("pageSize", "1")]].concat();
        let reply = self.session.get(PATH, &query).await?;
        if reply.is_unsupported() || reply.status.is_client_error() {
            return Ok(None);
        }
        let total = reply.read(|page| page["totalCount"].as_u64())?;
        let surplus = i128::from(total) - i128::from(created.config_count);
        let mut used = self.tenants.lock().await;
        if is_forced || used.surplus != surplus {
            // Paging repeats until it finds nothing new, so the key must identify the item.
            let read = |item: &Value| Some((["tenant", "group", "dataId"].map(|name| text(item, name)), ()));
            let listed = self.list(PATH, &ALL_TENANTS, CONTENT_PAGE_SIZE, &read).await?;
            let ids = listed.into_keys().map(|[tenant, ..]| canonical_namespace(&tenant).to_owned());
            *used = UsedTenants { surplus, ids: ids.collect() };
        }
        Ok(Some(used.ids.clone()))
    }
}
