//! Assembles all HTTP routes of a node into one router.

mod backup;
mod console;
mod core;
mod import;
mod loader;
mod lockouts;
mod members;
mod metrics;
mod migration;
mod openapi;
mod overview;
mod raft;
mod site_gaps;
mod status;
mod unavailable;
mod web;

pub(crate) use backup::BackupApi;
pub(crate) use core::CoreApi;
pub(crate) use loader::LoaderApi;
pub(crate) use metrics::{DailyCounts, MetricsApi, PATH as METRICS};
pub(crate) use openapi::OpenApi;
pub(crate) use overview::OverviewApi;
pub use web::ConsoleFiles;
pub(crate) use web::WebConsole;

use crate::without_data;
use muster_access::AccessControl;
use muster_config::http::ConfigHttpState;
use muster_core::access::ResourceKind;
use muster_lookup::LookupAdmin;
use muster_protocols::http::error::ErrorFormat;
use muster_protocols::http::router::{ApiVersion, CompatSwitch, RouteFamily};
use muster_protocols::http::{FallbackHandler, HttpRouteTable, Router};
use muster_protocols::rate_limit::RateLimits;
use muster_raft::Store;
use muster_registry::filters::FilterBinder;
use muster_registry::http::NamingApi;
use muster_rollout::http::PluginApi;
use std::sync::Arc;

const V1: RouteFamily = RouteFamily::new(ApiVersion::V1, ErrorFormat::Rest)
    .with_switch(CompatSwitch::Admin, "/v3/admin/core/cluster");
const V2: RouteFamily = RouteFamily::new(ApiVersion::V2, ErrorFormat::Envelope)
    .with_switch(CompatSwitch::Admin, "/v3/admin/core/cluster");

/// The shared state of each group of routes.
pub(crate) struct RouteStates {
    pub(crate) services: Arc<NamingApi>,
    pub(crate) binder: Arc<FilterBinder>,
    pub(crate) plugins: Arc<PluginApi>,
    pub(crate) lookup: Arc<LookupAdmin>,
    pub(crate) configs: Arc<ConfigHttpState>,
    pub(crate) events: Arc<muster_events::http::EventsApi>,
    pub(crate) access: Arc<AccessControl>,
    pub(crate) core: Arc<CoreApi>,
    pub(crate) loader: Arc<LoaderApi>,
    pub(crate) store: Arc<Store>,
    pub(crate) overview: Arc<OverviewApi>,
    pub(crate) backup: Arc<BackupApi>,
    pub(crate) metrics: Arc<MetricsApi>,
    pub(crate) openapi: Arc<OpenApi>,
}

/// Builds the router, with rate limits.
pub(crate) fn router(states: &RouteStates, rate_limits: &RateLimits) -> Router {
    let mut table = HttpRouteTable::default();
    muster_registry::http::routes(&mut table, &states.services, &states.binder);
    muster_rollout::http::routes(&mut table.scope(&states.plugins, ResourceKind::Plugins));
    muster_lookup::http::routes(&mut table.scope(&states.lookup, ResourceKind::Members));
    muster_config::http::routes(&mut table, &states.configs);
    muster_events::http::routes(&mut table, &states.events);
    muster_access::http::routes(&mut table, &states.access);
    core::routes(&mut table.scope(&states.core, ResourceKind::Members));
    console::routes(&mut table.scope(&states.core, ResourceKind::Node));
    loader::routes(&mut table.scope(&states.loader, ResourceKind::Members));
    raft::routes(&mut table.scope(&states.store, ResourceKind::Members));
    status::routes(&mut table.scope(&states.overview, ResourceKind::Members));
    members::routes(&mut table.scope(&states.overview.surveyor, ResourceKind::Members));
    // Every caller may list namespaces. The route filters each of its parts.
    overview::routes(&mut table.scope(&states.overview, ResourceKind::Namespaces));
    overview::incident_routes(&mut table.scope(&states.overview, ResourceKind::Services));
    site_gaps::routes(&mut table.scope(&states.overview, ResourceKind::Services));
    backup::routes(&mut table.scope(&states.backup, ResourceKind::Backups));
    let configs = states.configs.configs().clone();
    let access = (*states.access).clone();
    let importer = Arc::new(import::ImportApi { configs, access, store: (*states.store).clone() });
    import::routes(&mut table.scope(&importer, ResourceKind::Migration));
    let configs = importer.configs.clone();
    let clock = states.services.clock.clone();
    let migration = Arc::new(migration::MigrationApi { configs, store: importer.store.clone(), clock });
    migration::routes(&mut table.scope(&migration, ResourceKind::Migration));
    metrics::routes(&mut table.scope(&states.metrics, ResourceKind::Node), states.metrics.is_public);
    openapi::routes(&mut table.scope(&states.openapi, ResourceKind::Node));
    table.set_prerequisites(without_data::prerequisite);
    table.build(rate_limits)
}

/// Handles the requests that match no route: the console's files, or else an error.
pub(crate) fn fallback(console: Option<WebConsole>) -> FallbackHandler {
    Box::new(move |head, path, other_method| {
        let file = console.as_ref().and_then(|console| console.respond(head));
        file.unwrap_or_else(|| unavailable::fallback(head, path, other_method))
    })
}
