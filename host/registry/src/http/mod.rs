//! The registry's HTTP APIs, v1 to v3.
//!
//! `ops` has the operations that all versions share, and `forms` parses their parameters. The naming rules
//! themselves are in `muster-core`.

mod agent;
mod forms;
mod gate;
mod long_reply;
mod lookup;
mod ops;
mod problems;
mod v1;
mod v2;
mod v3;
mod views;

pub use gate::{Traffic, V1_NAMING};

pub(crate) use muster_protocols::http::{codes, error, lenient, params, reply};

use crate::filters::Binder;
use crate::grants::Grants;
use crate::lists::Lists;
use crate::lookup::LookupHandle;
use crate::naming::{NamingHandle, Published};
use crate::rollout::{Lives, Rollouts};
use crate::udp::UdpPush;
use muster_base::clock::Clock;
use muster_base::machine::Machine;
use muster_base::status::NodeStatus;
use muster_cluster::{Answers, Links, Peers, Roster, Subject};
use muster_core::access::Thing;
use muster_core::naming::Quotas;
use muster_core::validate::METADATA_LENGTH;
use muster_protocols::grpc::Server;
use muster_protocols::http::Table;
use muster_wasm::PluginHost;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// Route tables of the naming API.
pub(crate) mod router {
    pub(crate) use muster_protocols::http::router::*;
    /// Routes with access to [`NamingApi`](super::NamingApi).
    pub(crate) type Table<'t> = Routes<'t, super::Services>;
}

/// Requests of the naming API.
pub(crate) mod call {
    /// A request with access to [`NamingApi`](super::NamingApi).
    pub(crate) type Call<'a> = muster_protocols::http::Call<'a, super::Services>;
}

/// Limits of naming parameters.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Whether parameters are validated. Source: Nacos `nacos.core.param.check.enabled`.
    pub check: bool,
    /// Maximum metadata length in UTF-16 units. Source: Nacos `nacos.naming.service.metadata.length`.
    pub metadata_length: usize,
    /// Limits that apply even without `check`.
    pub quotas: Quotas,
}

impl Default for Limits {
    fn default() -> Self {
        Self { check: true, metadata_length: METADATA_LENGTH, quotas: Quotas::default() }
    }
}

/// Shared state of the naming routes.
pub struct Services {
    /// The naming executor.
    pub naming: NamingHandle,
    /// Builds instance lists.
    pub lists: Lists,
    /// UDP push statistics.
    pub pushes: UdpPush,
    /// Validates checker settings.
    pub plugins: PluginHost,
    /// Grants of plugins.
    pub grants: Grants,
    /// The member list.
    pub members: Roster,
    /// Sends requests to other members.
    pub peers: Peers,
    /// The gRPC server, for connection details.
    pub grpc: Arc<Server>,
    /// Whether this node is serving.
    pub status: Arc<NodeStatus>,
    /// Machine load.
    pub machine: Arc<Machine>,
    /// The clock.
    pub clock: Clock,
    /// Parameter limits.
    pub limits: Limits,
    /// The advertised HTTP port.
    pub port: u16,
}

impl Services {
    /// Returns the published snapshots.
    pub fn published(&self) -> &Published {
        self.naming.published()
    }
}

/// Shared state of the plugin routes.
pub struct Plugins {
    /// The loaded plugins.
    pub plugins: PluginHost,
    /// Grants of plugins.
    pub grants: Grants,
    /// Bindings of push filters.
    pub binder: Binder,
    /// Controls rollouts.
    pub rollouts: Rollouts,
    /// Status of plugin versions.
    pub lives: Lives,
    /// Proposes cluster-wide changes.
    pub naming: NamingHandle,
    /// The member list.
    pub members: Roster,
    /// Connections to the members; `None` on a standalone node.
    pub links: Option<Links>,
}

/// Registers all routes of the registry.
pub fn routes(
    table: &mut Table,
    services: &Arc<Services>,
    plugins: &Arc<Plugins>,
    lookup: &Arc<LookupHandle>,
) {
    let mut of_services = table.of(services, Thing::Services);
    v1::routes(&mut of_services);
    v2::routes(&mut of_services);
    v3::routes(&mut of_services);
    v3::plugin_routes(&mut table.of(plugins, Thing::Plugins));
    lookup::routes(&mut table.of(lookup, Thing::Members));
}

/// Registers the member requests behind the cluster-wide routes.
pub fn member_requests(answers: &mut Answers, services: &Arc<Services>) {
    on(answers, services, ops::subscribers::SUBSCRIBERS, ops::subscribers::respond);
    on(answers, services, ops::client::CONNECTION, ops::client::respond);
    on(answers, services, v3::explain::INSTANCE, v3::explain::respond_instance);
    on(answers, services, v3::explain::SUBSCRIBER, v3::explain::respond_subscriber);
}

fn on<Q, A, F>(
    answers: &mut Answers,
    services: &Arc<Services>,
    subject: Subject,
    respond: fn(Arc<Services>, Q) -> F,
) where
    Q: DeserializeOwned + 'static,
    A: Serialize + 'static,
    F: Future<Output = Option<A>> + Send + 'static,
{
    let services = services.clone();
    answers.on(subject, move |request| respond(services.clone(), request));
}
