//! The two generations of Nacos's API, and what all their listings have in common.

use super::paging::{self, Page};
use super::session::{Query, Session};
use crate::source::error::Error;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use tokio::sync::Mutex;

/// The largest page that every listing allows.
pub(super) const PAGE_SIZE: usize = 500;

pub(super) struct Api {
    pub(super) session: Session,
    /// Whether the server has the admin API of Nacos 3.
    pub(super) is_v3: bool,
    pub(super) version: String,
    /// Whether a listing has shown configurations under the tenant `public` of a Nacos 1 or 2.
    pub(super) has_public_tenant: AtomicBool,
    /// Whether the server has the routes for configurations, and those for services.
    pub(super) has_configs: bool,
    pub(super) has_naming: bool,
    /// The result of the last search for namespaces that were never created.
    pub(super) tenants: Mutex<UsedTenants>,
}

/// The tenants that have configurations.
#[derive(Default)]
pub(super) struct UsedTenants {
    /// The number of configurations that the created namespaces did not account for.
    pub(super) surplus: i128,
    pub(super) ids: BTreeSet<String>,
}

/// Returns a string member, or empty text.
pub(super) fn text(object: &Value, name: &str) -> String {
    object[name].as_str().unwrap_or_default().to_owned()
}

impl Api {
    /// Detects the server's version and context path, and logs in.
    pub(super) async fn connect(mut session: Session) -> Result<Self, Error> {
        let given = std::mem::take(&mut session.context_path);
        let candidates = if given.is_empty() { vec!["/nacos".to_owned(), given] } else { vec![given] };
        let mut statuses = Vec::new();
        let mut outage = None;
        for context_path in candidates {
            session.context_path = context_path;
            for (is_v3, path) in [(true, "/v3/admin/core/state"), (false, "/v1/console/server/state")] {
                let reply = session.get_with(path, &[], None).await?;
                let state = reply.read(|state| {
                    let version = state["version"].as_str()?.to_owned();
                    Some((version, state["auth_enabled"] == "false", text(state, "function_mode")))
                });
                let (is_v3, version, is_open, mode) = match state {
                    Ok((version, is_open, mode)) => (is_v3, version, is_open, mode),
                    // Only Nacos 3 retires this path.
                    Err(_) if !is_v3 && reply.status.as_u16() == 410 => {
                        (true, "3".to_owned(), false, String::new())
                    }
                    Err(error) => {
                        // Nacos responds so while it starts or fails, and a proxy while Nacos is down.
                        if matches!(error, Error::Unavailable { .. }) {
                            outage = Some(error);
                        }
                        statuses.push(format!(
                            "HTTP {} for {}{path}",
                            reply.status.as_u16(),
                            session.context_path
                        ));
                        continue;
                    }
                };
                // Without authentication, Nacos fails every login.
                // A request that needs one reports the error.
                if let Err(error) = session.renew(None).await
                    && !is_open
                {
                    return Err(error);
                }
                // Some versions serve both halves in either mode.
                let serves = async |other_mode: &str, v1: &str, v3: &str| {
                    let path = if is_v3 { v3 } else { v1 };
                    let query = [
                        ("search", "accurate"),
                        ("dataId", ""),
                        ("group", ""),
                        ("pageNo", "1"),
                        ("pageSize", "1"),
                    ];
                    Ok::<_, Error>(mode != other_mode || !session.get(path, &query).await?.is_unsupported())
                };
                let has_configs = serves("naming", "/v1/cs/configs", "/v3/admin/cs/config/list").await?;
                let has_naming =
                    serves("config", "/v1/ns/catalog/services", "/v3/admin/ns/service/list").await?;
                let (has_public_tenant, tenants) = Default::default();
                return Ok(Self {
                    session,
                    is_v3,
                    version,
                    has_public_tenant,
                    has_configs,
                    has_naming,
                    tenants,
                });
            }
        }
        if let Some(error) = outage {
            return Err(error);
        }
        Err(Error::Options(format!(
            "the source is not a Nacos server ({}); use the port that clients use (8848), not that of the \
             console",
            statuses.join(", ")
        )))
    }

    /// Returns the argument for this server's generation.
    pub(super) fn pick<T>(&self, v1: T, v3: T) -> T {
        if self.is_v3 { v3 } else { v1 }
    }

    /// Reads all pages of a listing. `read` returns an item's identity and value.
    pub(super) async fn list<K: Ord + Send, V: Send>(
        &self,
        path: &str,
        query: &Query<'_>,
        page_size: usize,
        read: &(dyn Fn(&Value) -> Option<(K, V)> + Sync),
    ) -> Result<BTreeMap<K, V>, Error> {
        let fetch = |number: usize, size: usize| async move {
            let number = number.to_string();
            let size = size.to_string();
            let query = [query, &[("pageNo", number.as_str()), ("pageSize", size.as_str())]].concat();
            self.session.get(path, &query).await?.read(|page| {
                let total =
                    page["totalCount"].as_u64().or_else(|| page["count"].as_u64())?.try_into().ok()?;
                let items = page["pageItems"].as_array().or_else(|| page["serviceList"].as_array());
                Some(Page { total, items: items.into_iter().flatten().map(read).collect::<Option<_>>()? })
            })
        };
        paging::collect(path, page_size, fetch).await
    }

    /// Returns the switch `healthCheckEnabled`, or `None` if the server does not reveal it.
    pub(super) async fn has_health_checks(&self) -> Result<Option<bool>, Error> {
        let reply =
            self.session.get(self.pick("/v1/ns/operator/switches", "/v3/admin/ns/ops/switches"), &[]).await?;
        Ok(reply.read(|switches| switches["healthCheckEnabled"].as_bool()).ok())
    }
}
