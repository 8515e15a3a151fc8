//! The registry's HTTP APIs, v1 to v3.
//!
//! `ops` has the operations that all versions share, and `forms` parses their parameters. The naming rules
//! themselves are in `muster-core`.

mod agent;
mod errors;
mod forms;
mod gate;
mod long_reply;
mod ops;
mod prometheus;
mod service_deletion;
pub mod survey;
mod v1;
mod v2;
mod v3;
mod views;

pub use gate::{NamingGate, V1_NAMING};
pub use muster_core::naming::ParamLimits;

pub(crate) use muster_protocols::http::{codes, error, params, reply};

use crate::filters::FilterBinder;
use crate::grpc::GrpcNaming;
use crate::lists::ListBuilder;
use crate::naming::{NamingHandle, PublishedServices};
use crate::probe::TestProber;
use crate::udp::UdpPush;
use muster_base::clock::Clock;
use muster_base::machine::LoadSampler;
use muster_base::status::NodeStatus;
use muster_cluster::{MemberClient, MemberRoster, RequestHandlers};
use muster_core::access::ResourceKind;
use muster_protocols::grpc::GrpcServer;
use muster_protocols::http::HttpRouteTable;
use muster_rollout::RolloutHandle;
use muster_rollout::grants::PluginGrants;
use muster_wasm::PluginHost;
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
    /// Knows the pushes that have yet to reach their gRPC connections.
    pub grpc_naming: Arc<GrpcNaming>,
    /// Validates checker settings.
    pub plugins: PluginHost,
    /// Knows the checks that are on their way to this node.
    pub rollouts: RolloutHandle,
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
    pub prober: TestProber,
    /// Caches the subscriber counts of the other members.
    pub subscriber_counts: survey::SubscriberCountCache,
    /// Caches the troubles of all services.
    pub situation: survey::SituationCache,
}

impl NamingApi {
    /// Returns the published snapshots.
    pub fn published(&self) -> &PublishedServices {
        self.naming.published()
    }
}

/// Registers all routes of the registry.
pub fn routes(table: &mut HttpRouteTable, api: &Arc<NamingApi>, binder: &Arc<FilterBinder>) {
    let mut naming_routes = table.scope(api, ResourceKind::Services);
    v1::routes(&mut naming_routes);
    v2::routes(&mut naming_routes);
    v3::routes(&mut naming_routes);
    prometheus::routes(&mut naming_routes);
    v3::filter_routes(&mut table.scope(binder, ResourceKind::Plugins));
}

/// Registers the member requests behind the cluster-wide routes.
pub fn member_requests(handlers: &mut RequestHandlers, api: &Arc<NamingApi>) {
    handlers.register_with(ops::subscribers::SUBSCRIBERS, api, ops::subscribers::respond);
    handlers.register_with(ops::client::CONNECTION, api, ops::client::respond);
    handlers.register_with(survey::counts::SUBSCRIBER_COUNTS, api, survey::counts::respond);
    handlers.register_with(survey::causes::CAUSES, api, survey::causes::respond);
    handlers.register_with(survey::concerns::CONCERNS, api, survey::concerns::respond);
    handlers.register_with(survey::situation::SITUATION, api, survey::situation::respond);
    handlers.register_with(v3::evacuations::STRANDED, api, v3::evacuations::respond);
    v3::address::member_requests(handlers, api);
    handlers.register_with(v3::clients::local::CLIENTS, api, v3::clients::local::respond_list);
    handlers.register_with(v3::clients::local::CLIENT, api, v3::clients::local::respond_detail);
    handlers.register_with(v3::clients::local::DISCONNECT, api, v3::clients::local::respond_disconnect);
    handlers.register_with(v3::seeds::SEED, api, v3::seeds::respond);
    handlers.register_with(v3::explain::INSTANCE, api, v3::explain::respond_instance);
    handlers.register_with(v3::explain::SUBSCRIBER, api, v3::explain::respond_subscriber);
}
