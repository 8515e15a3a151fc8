//! The registry's HTTP APIs, v1 to v3.
//!
//! `ops` has the operations that all versions share, and `forms` parses their parameters. The naming rules
//! themselves are in `muster-core`.

mod agent;
mod errors;
mod forms;
mod gate;
mod long_reply;
mod lookup;
mod ops;
mod prometheus;
pub mod survey;
mod v1;
mod v2;
mod v3;
mod views;

pub use gate::{NamingGate, V1_NAMING};
pub use muster_core::naming::ParamLimits;

pub(crate) use muster_protocols::http::{codes, error, params, reply};

use crate::filters::FilterBinder;
use crate::grants::PluginGrants;
use crate::lists::ListBuilder;
use crate::lookup::LookupAdmin;
use crate::naming::{NamingHandle, PublishedServices};
use crate::opinions::SecondOpinionProber;
use crate::udp::UdpPush;
use muster_base::clock::Clock;
use muster_base::machine::LoadSampler;
use muster_base::status::NodeStatus;
use muster_cluster::{MemberClient, MemberLinks, MemberRoster, RequestHandlers, RequestKind};
use muster_core::access::ResourceKind;
use muster_protocols::grpc::GrpcServer;
use muster_protocols::http::HttpRouteTable;
use muster_rollout::{RolloutHandle, VersionReporter};
use muster_wasm::PluginHost;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// Route tables of the naming API.
pub(crate) mod router {
    pub(crate) use muster_protocols::http::router::*;
    /// Routes with access to [`NamingApi`](super::NamingApi).
    pub(crate) type Table<'t> = HttpRoutes<'t, super::NamingApi>;
}

/// Requests of the naming API.
pub(crate) mod call {
    /// A request with access to [`NamingApi`](super::NamingApi).
    pub(crate) type Call<'a> = muster_protocols::http::HttpCall<'a, super::NamingApi>;
}

/// Shared state of the naming routes.
pub struct NamingApi {
    /// The naming executor.
    pub naming: NamingHandle,
    /// Builds instance lists.
    pub lists: ListBuilder,
    /// UDP push statistics.
    pub pushes: UdpPush,
    /// Validates checker settings.
    pub plugins: PluginHost,
    /// Grants of plugins.
    pub grants: PluginGrants,
    /// The member list.
    pub members: MemberRoster,
    /// Sends requests to other members.
    pub peers: MemberClient,
    /// The gRPC server, for connection details.
    pub grpc: Arc<GrpcServer>,
    /// Whether this node is serving.
    pub status: Arc<NodeStatus>,
    /// Machine load.
    pub machine: Arc<LoadSampler>,
    /// The clock.
    pub clock: Clock,
    /// Parameter limits.
    pub limits: ParamLimits,
    /// The advertised HTTP port.
    pub port: u16,
    /// Runs unsaved checkers.
    pub prober: SecondOpinionProber,
    /// Caches the subscriber counts of the other members.
    pub subscriber_counts: survey::SubscriberCountCache,
}

impl NamingApi {
    /// Returns the published snapshots.
    pub fn published(&self) -> &PublishedServices {
        self.naming.published()
    }
}

/// Shared state of the plugin routes.
pub struct PluginApi {
    /// The loaded plugins.
    pub plugins: PluginHost,
    /// Grants of plugins.
    pub grants: PluginGrants,
    /// Bindings of push filters.
    pub binder: FilterBinder,
    /// Controls rollouts.
    pub rollouts: RolloutHandle,
    /// Status of plugin versions.
    pub plugin_status: VersionReporter,
    /// Proposes cluster-wide changes.
    pub naming: NamingHandle,
    /// The member list.
    pub members: MemberRoster,
    /// Connections to the members; `None` on a standalone node.
    pub links: Option<MemberLinks>,
}

/// Registers all routes of the registry.
pub fn routes(
    table: &mut HttpRouteTable,
    api: &Arc<NamingApi>,
    plugins: &Arc<PluginApi>,
    lookup: &Arc<LookupAdmin>,
) {
    let mut naming_routes = table.scope(api, ResourceKind::Services);
    v1::routes(&mut naming_routes);
    v2::routes(&mut naming_routes);
    v3::routes(&mut naming_routes);
    prometheus::routes(&mut naming_routes);
    v3::plugin_routes(&mut table.scope(plugins, ResourceKind::Plugins));
    lookup::routes(&mut table.scope(lookup, ResourceKind::Members));
}

/// Registers the member requests behind the cluster-wide routes.
pub fn member_requests(handlers: &mut RequestHandlers, api: &Arc<NamingApi>) {
    register_handler(handlers, api, ops::subscribers::SUBSCRIBERS, ops::subscribers::respond);
    register_handler(handlers, api, ops::client::CONNECTION, ops::client::respond);
    register_handler(handlers, api, survey::counts::SUBSCRIBER_COUNTS, survey::counts::respond);
    register_handler(handlers, api, survey::causes::CAUSES, survey::causes::respond);
    register_handler(handlers, api, v3::clients::local::CLIENTS, v3::clients::local::respond_list);
    register_handler(handlers, api, v3::clients::local::CLIENT, v3::clients::local::respond_detail);
    register_handler(handlers, api, v3::clients::local::DISCONNECT, v3::clients::local::respond_disconnect);
    register_handler(handlers, api, v3::seeds::SEED, v3::seeds::respond);
    register_handler(handlers, api, v3::explain::INSTANCE, v3::explain::respond_instance);
    register_handler(handlers, api, v3::explain::SUBSCRIBER, v3::explain::respond_subscriber);
}

fn register_handler<Q, A, F>(
    handlers: &mut RequestHandlers,
    api: &Arc<NamingApi>,
    kind: RequestKind,
    respond: fn(Arc<NamingApi>, Q) -> F,
) where
    Q: DeserializeOwned + 'static,
    A: Serialize + 'static,
    F: Future<Output = Option<A>> + Send + 'static,
{
    let api = api.clone();
    handlers.register(kind, move |request| respond(api.clone(), request));
}
