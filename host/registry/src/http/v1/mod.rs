//! v1: grouped names, plain text.

mod catalog;
mod health;
mod instance;
mod operator;
mod service;

pub(super) use instance::beat_reply;

use super::error::Dialect;
use super::router::{Family, Gate, Table, Version};

/// Routes for SDKs.
const CLIENT: Family = Family::new(Version::V1, Dialect::Text).behind(Gate::Client, "/v3/client/ns/instance");
/// Routes for operators.
const ADMIN: Family = CLIENT.behind(Gate::Admin, "/v3/admin/ns");

/// Adds all routes of `/v1/ns`.
pub(crate) fn routes(table: &mut Table<'_>) {
    instance::routes(table);
    service::routes(table);
    health::routes(table);
    operator::routes(table);
    catalog::routes(table);
}
