//! `/v1/ns/service` and `/v1/ns/cluster`.

use super::ADMIN;
use crate::catalog::{NamePattern, ServiceSearch};
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::ops::{catalog, service as ops, subscribers};
use crate::http::reply;
use crate::http::router::{DELETE, GET, HttpResult, POST, PUT, RouteHandler, Table};
use crate::http::views::SubscriberView;
use crate::http::{forms, long_reply};
use muster_api::naming::ServiceSelector;
use muster_cluster::Aggregated;
use muster_core::ServiceKey;
use muster_core::model::instance::Metadata;
use muster_protocols::async_handler;
use muster_protocols::http::PageRequest;
use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) fn routes(table: &mut Table<'_>) {
    let path = "/v1/ns/service";
    table.write(ADMIN, POST, path, async_handler!(create));
    table.write(ADMIN, DELETE, path, async_handler!(delete));
    table.write(ADMIN, PUT, path, async_handler!(update));
    table.read(ADMIN, GET, path, RouteHandler::Immediate(detail));
    table.read(ADMIN, GET, "/v1/ns/service/list", async_handler!(list));
    table.read(ADMIN, GET, "/v1/ns/service/names", async_handler!(names));
    table.read(ADMIN, GET, "/v1/ns/service/subscribers", async_handler!(subscribers));
    table.read(
        ADMIN,
        GET,
        "/v1/ns/service/selector/types",
        RouteHandler::Immediate(|_| reply::rest(&["none", "label"])),
    );
    table.write(ADMIN, PUT, "/v1/ns/cluster", async_handler!(ops::update_cluster));
}

async fn create(call: &Call<'_>) -> HttpResult {
    ops::create(call, forms::service_form(call, forms::service_in_framework(call)?)?).await
}

async fn update(call: &Call<'_>) -> HttpResult {
    let service = forms::service(call)?;
    call.params.required("protectThreshold")?;
    ops::update(call, forms::service_form(call, service)?).await
}

async fn delete(call: &Call<'_>) -> HttpResult {
    crate::http::service_deletion::delete(call, forms::service_in_framework(call)?).await
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServiceDetailView {
    namespace_id: String,
    group_name: String,
    name: String,
    protect_threshold: f64,
    metadata: Metadata,
    selector: ServiceSelector,
    clusters: Vec<Value>,
}

fn detail(call: &Call<'_>) -> HttpResult {
    let service = forms::service_in_framework(call)?;
    let detail = ops::detail(call, ops::existing(call, &service)?);
    let clusters = detail.clusters.into_iter().map(|cluster| {
        json!({
            "name": cluster.name,
            "healthChecker": cluster.checker,
            "metadata": cluster.settings.metadata,
        })
    });
    reply::json(&ServiceDetailView {
        namespace_id: service.namespace().to_owned(),
        group_name: service.group().to_owned(),
        name: service.name().to_owned(),
        protect_threshold: detail.protect_threshold,
        metadata: detail.metadata,
        selector: detail.selector,
        clusters: clusters.collect(),
    })
}

#[derive(Serialize)]
struct NameList {
    count: usize,
    doms: catalog::ServiceNames,
}

async fn list(call: &Call<'_>) -> HttpResult {
    let (count, doms) = catalog::names_in_group(call, forms::required_page(call)?).await?;
    long_reply::json(call, doms.encoding_cost(), NameList { count, doms }).await
}

/// Names by namespace, under both keys that versions of Nacos have used.
struct AllNames(Vec<ServiceKey>);

impl Serialize for AllNames {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut services: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for key in &self.0 {
            services.entry(key.namespace()).or_default().push(key.as_grouped());
        }
        services.values_mut().for_each(|names| names.sort_unstable());
        let mut object = serializer.serialize_struct("AllNames", 3)?;
        object.serialize_field("services", &services)?;
        object.serialize_field("META-INF/services", &services)?;
        object.serialize_field("count", &self.0.len())?;
        object.end()
    }
}

async fn names(call: &Call<'_>) -> HttpResult {
    let search = ServiceSearch {
        namespace: call.params.get("namespaceId").map(str::to_owned),
        name_pattern: NamePattern::new(call.params.get("expr"))?,
        ..ServiceSearch::default()
    };
    let found = catalog::find(call, search, PageRequest { number: 1, size: usize::MAX }).await?;
    long_reply::json(call, found.total, AllNames(found.keys)).await
}

#[derive(Serialize)]
struct SubscriberPage<'a> {
    subscribers: &'a [SubscriberView<'a>],
    count: usize,
}

async fn subscribers(call: &Call<'_>) -> Result<reply::HttpResponse, ApiError> {
    let page = forms::page(call, 1, 1000)?;
    let Aggregated { value: found, missing } = subscribers::list(call).await?;
    let views: Vec<_> =
        page.slice(&found).iter().map(|subscriber| SubscriberView::from(&*subscriber.subscription)).collect();
    reply::json(&Aggregated { value: SubscriberPage { subscribers: &views, count: found.len() }, missing })
}
