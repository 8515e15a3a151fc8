//! gRPC front end for 2.x and 3.x clients. Each HTTP/2 connection is one client.
//!
//! `serve` accepts connections, `transport` drives them, `stream` handles the bidirectional stream, and
//! `liveness` closes idle ones. A [`Table`] dispatches unary calls. Pushes implement [`Question`], and a
//! [`Module`] is notified of connects and disconnects.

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

/// Settings of the gRPC front end.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Connections at a time; beyond that, the address with the most gives one up.
    pub connections: usize,
    /// Maximum number of connections per client address.
    pub connections_per_client: usize,
    /// Maximum size of a message.
    pub message: usize,
    /// Maximum total size of buffered requests.
    pub held: usize,
    /// Time for open calls to finish after a stop.
    pub grace: Duration,
    /// Abilities advertised to clients. Source: Nacos `AbilityKey`.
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

/// Observes connects and disconnects.
pub trait Module: Send + Sync {
    /// Called on setup, before the client's requests are accepted. Returning `false` closes the connection.
    fn comes<'a>(&'a self, _connection: &'a Arc<Connection>, _setup: &'a Setup) -> BoxFuture<'a, bool> {
        Box::pin(ready(true))
    }

    /// Called after a connection has closed, possibly twice. `stopping` is set if the node is shutting down.
    fn goes<'a>(&'a self, connection: &'a Arc<Connection>, stopping: bool) -> BoxFuture<'a, ()>;
}

/// The handlers, observers and authenticator of a server.
struct Served {
    table: Table,
    modules: Vec<Arc<dyn Module>>,
    guard: Arc<dyn Guard>,
}

/// The gRPC front end, shared by all connections.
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
        f.debug_struct("GrpcServer").finish_non_exhaustive()
    }
}

impl Server {
    /// Creates a server without handlers or listeners, so that handlers can hold a reference to it.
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

    /// Installs the handlers, observers and authenticator. Only the first call has an effect.
    pub fn serving(&self, table: Table, modules: Vec<Arc<dyn Module>>, guard: Arc<dyn Guard>) {
        self.served.get_or_init(|| Served { table, modules, guard });
    }

    /// Starts accepting on the client port and the optional member port, and starts the liveness sweep.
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

    /// Returns a snapshot of the connection and push metrics.
    pub fn counters(&self) -> GrpcCounters {
        GrpcCounters {
            connections: self.connections.len() as u64,
            held_bytes: self.held.bytes() as u64,
            ..self.counts.read()
        }
    }

    /// Returns statistics by request type, omitting unused types.
    pub fn requests(&self) -> Vec<(&'static str, Requests)> {
        self.served.get().map(|served| served.table.answered()).unwrap_or_default()
    }

    /// Returns the push counters.
    pub fn pushes(&self) -> &Counts {
        &self.counts
    }

    /// Returns the connection with this id.
    pub fn connection(&self, id: &str) -> Option<Arc<Connection>> {
        self.connections.get(id)
    }

    /// Returns a client's version and application name.
    pub fn describe(&self, id: &str) -> Option<(ArcStr, ArcStr)> {
        let connection = self.connections.get(id)?;
        connection.setup().map(|setup| (setup.agent.clone(), setup.app.clone()))
    }

    fn modules(&self) -> &[Arc<dyn Module>] {
        self.served.get().map(|served| &*served.modules).unwrap_or_default()
    }

    /// Notifies all observers of a closed connection.
    async fn goes(&self, connection: &Arc<Connection>, stopping: bool) {
        for module in self.modules() {
            module.goes(connection, stopping).await;
        }
    }
}
