//! `/v1/ns/catalog`, which the 1.x console uses.

use super::ADMIN;
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::ops::{catalog as ops, service};
use crate::http::params::is_true;
use crate::http::reply;
use crate::http::router::{ANY, GET, HttpResult, RouteHandler, Table};
use crate::http::views::ClusterView;
use crate::http::{forms, long_reply};
use crate::wire::Hosts;
use muster_protocols::async_handler;
use serde::Serialize;
use serde_json::json;

pub(super) fn routes(table: &mut Table<'_>) {
    table.read(ADMIN, GET, "/v1/ns/catalog/service", RouteHandler::Immediate(detail));
    table.read(ADMIN, ANY, "/v1/ns/catalog/instances", RouteHandler::Immediate(instances));
    table.read(ADMIN, ANY, "/v1/ns/catalog/services", async_handler!(services));
}

fn detail(call: &Call<'_>) -> HttpResult {
    let key = forms::service_in_framework(call)?;
    let detail = service::detail(call, service::existing(call, &key)?);
    let view = |cluster: service::ClusterDetail| {
        ClusterView::new(&key, &cluster.name, &cluster.settings, cluster.checker)
    };
    reply::json(&json!({
        "service": {
            "name": key.name(),
            "groupName": key.group(),
            "protectThreshold": detail.protect_threshold,
            "selector": detail.selector,
            "metadata": detail.metadata,
        },
        "clusters": detail.clusters.into_iter().map(view).collect::<Vec<_>>(),
    }))
}

fn instances(call: &Call<'_>) -> HttpResult {
    let key = forms::service_in_framework(call)?;
    let missing = || ApiError::missing_in_framework("clusterName");
    let cluster = call.params.get("clusterName").ok_or_else(missing)?;
    let page = forms::required_page(call)?;
    let found = ops::instances_of_cluster(call, &key, cluster)?;
    let hosts = Hosts { service: &key, instances: page.slice(&found), all_healthy: false };
    reply::json(&json!({ "list": hosts, "count": found.len() }))
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServicesView {
    count: usize,
    service_list: ops::ServiceList,
}

async fn services(call: &Call<'_>) -> HttpResult {
    let flag = |name| call.params.get(name).is_some_and(is_true);
    let page = forms::page(call, 1, 20)?;
    let with_hosts = flag("withInstances");
    let (count, service_list) = ops::services(call, page, flag("hasIpCount"), with_hosts).await?;
    let items = service_list.encoding_cost();
    if with_hosts {
        return long_reply::json(call, items, service_list).await;
    }
    long_reply::json(call, items, ServicesView { count, service_list }).await
}
