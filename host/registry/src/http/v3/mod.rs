//! v3: the client API, the admin API and Muster's extensions.

mod admin;
mod client;
pub(super) mod explain;
mod filters;
mod grants;
mod labels;
mod plugins;

use super::Plugins;
use super::error::Dialect;
use super::router::{Family, Routes, Table, Version};

/// The v3 routes, which cannot be disabled.
pub(super) const V3: Family = Family::new(Version::V3, Dialect::Envelope);

/// Registers `/v3/client/ns`, `/v3/admin/ns` and the explain routes.
pub(crate) fn routes(table: &mut Table<'_>) {
    client::routes(table);
    admin::routes(table);
    explain::routes(table);
}

/// Adds all routes of plugins.
pub(crate) fn plugin_routes(table: &mut Routes<'_, Plugins>) {
    plugins::routes(table);
    grants::routes(table);
    filters::routes(table);
    labels::routes(table);
}
