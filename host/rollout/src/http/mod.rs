//! The routes for plugin versions and grants. Those for filters and labels belong to the registry.

mod export;
mod grants;
mod versions;

use crate::grants::PluginGrants;
use crate::{RolloutContext, RolloutHandle, VersionReporter};
use muster_cluster::MemberRoster;
use muster_protocols::http::HttpRoutes;

/// Shared state of the routes.
pub struct PluginApi {
    /// The loaded plugins, the store and the connections to the members.
    pub context: RolloutContext,
    /// Grants of plugins.
    pub grants: PluginGrants,
    /// Controls rollouts.
    pub rollouts: RolloutHandle,
    /// Status of plugin versions.
    pub plugin_status: VersionReporter,
    /// The member list.
    pub members: MemberRoster,
}

/// Registers the routes.
pub fn routes(table: &mut HttpRoutes<'_, PluginApi>) {
    versions::routes(table);
    export::routes(table);
    grants::routes(table);
}
