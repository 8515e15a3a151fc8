//! The HTTP APIs of the registry, v1 to v3. What all generations do alike is in `ops`; they differ in how they ask (`forms`) and
//! how they say what went wrong. Nothing here decides rules of naming.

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

/// Where the routes of services are declared.
pub(crate) mod router {
    pub(crate) use muster_protocols::http::router::*;
    /// Routes that work on [`Services`](super::Services).
    pub(crate) type Table<'t> = Routes<'t, super::Services>;
}

/// A request about services.
pub(crate) mod call {
    /// A request to one of the routes that work on [`Services`](super::Services).
    pub(crate) type Call<'a> = muster_protocols::http::Call<'a, super::Services>;
}

/// Limits of parameters.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// whether they apply. Source: Nacos `nacos.core.param.check.enabled`
    pub check: bool,
    /// longest metadata, UTF-16 units. Source: Nacos `nacos.naming.service.metadata.length`
    pub metadata_length: usize,
    /// limits that apply even without `check`
    pub quotas: Quotas,
}

impl Default for Limits {
    fn default() -> Self {
        Self { check: true, metadata_length: METADATA_LENGTH, quotas: Quotas::default() }
    }
}

/// What the routes of services work on.
pub struct Services {
    /// where changes go, and what queries read
    pub naming: NamingHandle,
    /// lists as readers get them
    pub lists: Lists,
    /// how pushes by UDP went
    pub pushes: UdpPush,
    /// the plugins, for the settings of checkers
    pub plugins: PluginHost,
    /// what they may have and reach
    pub grants: Grants,
    /// the members
    pub members: Roster,
    /// requests to the other members
    pub peers: Peers,
    /// the connections of SDKs
    pub grpc: Arc<Server>,
    /// whether this node serves
    pub status: Arc<NodeStatus>,
    /// how busy the machine is
    pub machine: Arc<Machine>,
    /// the time
    pub clock: Clock,
    /// limits of parameters
    pub limits: Limits,
    /// the port that is shown to people
    pub port: u16,
}

impl Services {
    /// What queries read.
    pub fn published(&self) -> &Published {
        self.naming.published()
    }
}

/// What the routes of plugins work on.
pub struct Plugins {
    /// those that are loaded
    pub plugins: PluginHost,
    /// what they may have and reach
    pub grants: Grants,
    /// which filters narrow which lists
    pub binder: Binder,
    /// versions that come and go
    pub rollouts: Rollouts,
    /// how they are doing
    pub lives: Lives,
    /// where changes are agreed on
    pub naming: NamingHandle,
    /// the members
    pub members: Roster,
    /// connections to them; none for a node that is alone
    pub links: Option<Links>,
}

/// Adds all routes of the registry.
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

/// Registers the requests that other members send to answer these routes for the whole cluster.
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
