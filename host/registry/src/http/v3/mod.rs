//! v3: what clients call, what operators call, and Muster's own additions.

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

/// Everything of v3; never switched off.
pub(super) const V3: Family = Family::new(Version::V3, Dialect::Envelope);

/// Adds all routes of `/v3/client/ns` and `/v3/admin/ns`, and what explains them.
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
