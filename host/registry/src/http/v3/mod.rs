//! v3: the client API, the admin API and Muster's extensions.

pub(super) mod address;
mod admin;
mod bindings;
mod client;
pub(super) mod clients;
mod comparison;
pub(crate) mod evacuations;
pub(super) mod explain;
mod filters;
mod imported;
mod labels;
mod overrides;
mod primary;
mod registrations;
pub(super) mod seeds;
mod service_state;
mod services;
mod sites;
mod test_check;
mod validation;

use super::error::ErrorFormat;
use super::router::{ApiVersion, HttpRoutes, RouteFamily, RouteHandler, Table};
use crate::filters::FilterBinder;
use muster_api::batch::{ReadBatch, WriteBatch};

/// The v3 routes, which cannot be disabled.
pub(super) const V3: RouteFamily = RouteFamily::new(ApiVersion::V3, ErrorFormat::Envelope);

/// Registers `/v3/client/ns`, `/v3/admin/ns` and the explain routes.
pub(crate) fn routes(table: &mut Table<'_>) {
    client::routes(table);
    address::routes(table);
    admin::routes(table);
    bindings::routes(table);
    evacuations::routes(table);
    explain::routes(table);
    imported::routes(table);
    overrides::routes(table);
    primary::routes(table);
    registrations::routes(table);
    seeds::routes(table);
    service_state::routes(table);
    services::routes(table);
    sites::routes(table);
    test_check::routes(table);
    validation::routes(table);
    clients::routes(table);
    table.route::<ReadBatch>(V3, RouteHandler::Batch);
    table.route::<WriteBatch>(V3, RouteHandler::Batch);
}

/// Registers the routes for filter bindings and subscriber labels.
pub(crate) fn filter_routes(table: &mut HttpRoutes<'_, FilterBinder>) {
    filters::routes(table);
    labels::routes(table);
}
