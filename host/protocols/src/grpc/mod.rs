//! gRPC of 2.x and 3.x clients: one HTTP/2 transport is one connection is one client.
//!
//! Transports are accepted in `serve` and driven in `transport`, unary calls answered by what a [`Table`] says, the stream is read
//! in `stream`, silent connections closed in `life`. What is sent over a stream is a [`Question`]; what else has to know of
//! connections that come and go is a [`Module`].

mod answer;
mod compression;
mod connection;
mod connections;
mod corked;
mod counters;
mod framing;
pub mod lenient;
mod life;
mod loader;
pub mod messages;
mod metered;
#[doc(hidden)]
pub mod offline;
mod payload;
mod refusal;
mod requests;
mod serve;
mod stream;
mod table;
mod transport;

pub use answer::Answer;
pub use connection::{Connection, Place, Question, Setup, Source};
pub use counters::{GrpcCounters, OUTCOMES, Requests};
pub use loader::Loaded;
pub use messages::{Empty, Failure, codes};
pub use payload::{Payload, asked, start};
pub use refusal::Refusal;
pub use table::{Answering, Ask, Outcome, Rows, Table};

use crate::access::Guard;
use crate::held::Held;
use crate::tls::CurrentTls;
use arcstr::ArcStr;
use connections::Connections;
use counters::Counts;
use futures_util::future::{BoxFuture, ready};
use muster_base::clock::Clock;
use muster_base::status::NodeStatus;
use muster_base::tasks::Tasks;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::net::TcpListener;

/// Settings of the front end.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// connections at a time; beyond that, the address with the most gives one up
    pub connections: usize,
    /// connections of one client address at a time
    pub connections_per_client: usize,
    /// largest message, bytes
    pub message: usize,
    /// bytes of requests that may be held at a time
    pub held: usize,
    /// Time for open calls to finish after a stop.
    pub grace: Duration,
    /// what this node can do that clients ask for. Source: Nacos `AbilityKey`
    pub abilities: &'static [&'static str],
}

impl Default for Options {
    fn default() -> Self {
        Self {
            connections: 50_000,
            connections_per_client: 10_000,
            message: 16 << 20,
            held: 256 << 20,
            grace: Duration::from_secs(10),
            abilities: &[],
        }
    }
}

/// Something that has to know of connections that come and go.
pub trait Module: Send + Sync {
    /// A client says who it is. Its requests are let through after this; false closes the connection.
    fn comes<'a>(&'a self, _connection: &'a Arc<Connection>, _setup: &'a Setup) -> BoxFuture<'a, bool> {
        Box::pin(ready(true))
    }

    /// A connection has ended, perhaps because the node does. May be told twice.
    fn goes<'a>(&'a self, connection: &'a Arc<Connection>, stopping: bool) -> BoxFuture<'a, ()>;
}

/// What requests are answered with, and who else wants to know of connections.
struct Served {
    table: Table,
    modules: Vec<Arc<dyn Module>>,
    guard: Arc<dyn Guard>,
}

/// The front end. Shared by all connections.
pub struct Server {
    status: Arc<NodeStatus>,
    clock: Clock,
    options: Options,
    tls: CurrentTls,
    held: Arc<Held>,
    connections: Connections,
    counts: Counts,
    served: OnceLock<Served>,
}

impl std::fmt::Debug for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("grpc::Server").finish_non_exhaustive()
    }
}

impl Server {
    /// Without requests and a listener yet, so that what answers them can be given this.
    pub fn new(status: Arc<NodeStatus>, clock: Clock, options: Options, tls: CurrentTls) -> Arc<Self> {
        Arc::new(Self {
            status,
            clock,
            held: Arc::new(Held::up_to(options.held)),
            options,
            tls,
            connections: Connections::default(),
            counts: Counts::default(),
            served: OnceLock::new(),
        })
    }

    /// Says how requests are answered, and whom. Only the first call counts.
    pub fn serving(&self, table: Table, modules: Vec<Arc<dyn Module>>, guard: Arc<dyn Guard>) {
        self.served.get_or_init(|| Served { table, modules, guard });
    }

    /// Starts to accept on the port of clients, and on the one of members where there is one, and to look after connections.
    pub fn start(self: &Arc<Self>, front: &Tasks, clients: TcpListener, members: Option<TcpListener>) {
        let listeners = [(Source::Sdk, Some(clients)), (Source::Cluster, members)];
        for (source, listener) in listeners {
            let Some(listener) = listener else { continue };
            let (server, connections) = (self.clone(), front.clone());
            front.spawn("grpc-accept", move |stop| server.accept(listener, source, connections, stop));
        }
        let server = self.clone();
        front.spawn("grpc-watch", |stop| server.look_after(stop));
    }

    /// How connections and pushes went.
    pub fn counters(&self) -> GrpcCounters {
        GrpcCounters {
            connections: self.connections.len() as u64,
            held_bytes: self.held.bytes() as u64,
            ..self.counts.read()
        }
    }

    /// How unary requests went, by type; types that nobody sent are left out.
    pub fn requests(&self) -> Vec<(&'static str, Requests)> {
        self.served.get().map(|served| served.table.answered()).unwrap_or_default()
    }

    /// What counts pushes.
    pub fn pushes(&self) -> &Counts {
        &self.counts
    }

    /// The connection of this id.
    pub fn connection(&self, id: &str) -> Option<Arc<Connection>> {
        self.connections.get(id)
    }

    /// What a client said of itself: version and application.
    pub fn describe(&self, id: &str) -> Option<(ArcStr, ArcStr)> {
        let connection = self.connections.get(id)?;
        connection.setup().map(|setup| (setup.agent.clone(), setup.app.clone()))
    }

    fn modules(&self) -> &[Arc<dyn Module>] {
        self.served.get().map(|served| &*served.modules).unwrap_or_default()
    }

    /// Lets everybody know who has to.
    async fn goes(&self, connection: &Arc<Connection>, stopping: bool) {
        for module in self.modules() {
            module.goes(connection, stopping).await;
        }
    }
}
