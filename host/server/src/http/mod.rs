//! Assembles all HTTP routes of a node into one router.

mod backup;
mod console;
mod core;
mod loader;
mod metrics;
mod raft;
mod status;
mod unavailable;

pub(crate) use backup::Backup;
pub(crate) use core::Core;
pub(crate) use loader::Loader;
pub(crate) use metrics::{Numbers, PATH as METRICS};
pub(crate) use status::Cluster;
pub(crate) use unavailable::otherwise;

use crate::without_data;
use muster_access::Access;
use muster_config::http::Centre;
use muster_core::access::Thing;
use muster_protocols::http::error::Dialect;
use muster_protocols::http::router::{Family, Gate, Version};
use muster_protocols::http::{Router, Table};
use muster_protocols::pace::Paces;
use muster_raft::Store;
use muster_registry::http::{Plugins, Services};
use muster_registry::lookup::LookupHandle;
use std::sync::Arc;

const V1: Family = Family::new(Version::V1, Dialect::Rest).behind(Gate::Admin, "/v3/admin/core/cluster");
const V2: Family = Family::new(Version::V2, Dialect::Envelope).behind(Gate::Admin, "/v3/admin/core/cluster");
const V3: Family = Family::new(Version::V3, Dialect::Envelope);

/// The shared state of each group of routes.
pub(crate) struct Rooms {
    pub(crate) services: Arc<Services>,
    pub(crate) plugins: Arc<Plugins>,
    pub(crate) lookup: Arc<LookupHandle>,
    pub(crate) configs: Arc<Centre>,
    pub(crate) access: Arc<Access>,
    pub(crate) core: Arc<Core>,
    pub(crate) loader: Arc<Loader>,
    pub(crate) store: Arc<Store>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) backup: Arc<Backup>,
    pub(crate) numbers: Arc<Numbers>,
}

/// Builds the router, with rate limits.
pub(crate) fn router(rooms: &Rooms, paces: &Paces) -> Router {
    let mut table = Table::default();
    muster_registry::http::routes(&mut table, &rooms.services, &rooms.plugins, &rooms.lookup);
    muster_config::http::routes(&mut table, &rooms.configs);
    muster_access::http::routes(&mut table, &rooms.access);
    core::routes(&mut table.of(&rooms.core, Thing::Members));
    console::routes(&mut table.of(&rooms.core, Thing::Node));
    loader::routes(&mut table.of(&rooms.loader, Thing::Members));
    raft::routes(&mut table.of(&rooms.store, Thing::Members));
    status::routes(&mut table.of(&rooms.cluster, Thing::Members));
    backup::routes(&mut table.of(&rooms.backup, Thing::Backups));
    metrics::routes(&mut table.of(&rooms.numbers, Thing::Node));
    table.serve_without_data(without_data::has_route);
    table.build(paces)
}
