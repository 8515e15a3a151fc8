//! v1: grouped names, plain text.

mod catalog;
mod health;
mod instance;
mod operator;
mod service;

pub(super) use instance::beat_reply;

use super::error::ErrorFormat;
use super::router::{ApiVersion, CompatSwitch, RouteFamily, Table};

/// Routes for SDKs.
const CLIENT: RouteFamily = RouteFamily::new(ApiVersion::V1, ErrorFormat::Text)
    .with_switch(CompatSwitch::Client, "/v3/client/ns/instance");
/// Routes for operators.
const ADMIN: RouteFamily = CLIENT.with_switch(CompatSwitch::Admin, "/v3/admin/ns");

/// Adds all routes of `/v1/ns`.
pub(crate) fn routes(table: &mut Table<'_>) {
    instance::routes(table);
    service::routes(table);
    health::routes(table);
    operator::routes(table);
    catalog::routes(table);
}
