//! gRPC front end for 2.x and 3.x clients. Each HTTP/2 connection is one client.
//!
//! `serve` accepts connections, `transport` drives them, `stream` handles the bidirectional stream, and
//! `liveness` closes idle ones. A [`GrpcRouteTable`] dispatches unary calls.
//! Pushes implement [`ServerRequest`], and a [`ConnectionObserver`] is notified of connects and disconnects.

mod compression;
mod connection;
mod connections;
mod corked;
mod counters;
mod encoded;
mod error;
mod framing;
pub mod fuzzy;
mod liveness;
pub mod messages;
mod metered;
#[doc(hidden)]
pub mod offline;
mod payload;
mod proxy;
mod rebalance;
mod requests;
mod review;
mod serve;
mod stream;
mod table;
mod transport;

pub use compression::CompressedTail;
pub use connection::{ClientInfo, Connection, ConnectionSource, PushKey, PushProgress, ServerRequest};
pub use corked::CorkedSocket;
pub use counters::{GrpcCounters, GrpcRequestStats, OUTCOMES};
pub use encoded::EncodedMessage;
pub use error::HandlerError;
pub use messages::{EmptyBody, GrpcFailure, codes};
pub use payload::{Payload, encode_server_request};
pub use rebalance::{ConnectionCounts, RedirectTarget};
pub use review::{ResourceUse, UsedResource};
pub use table::{GrpcContext, GrpcFuture, GrpcResult, GrpcRouteTable, GrpcRoutes};

use crate::access::Authenticator;
use crate::budget::BufferBudget;
use crate::tls::ReloadableTls;
use arcstr::ArcStr;
use connections::ConnectionRegistry;
use counters::GrpcMetrics;
use futures_util::future::{BoxFuture, ready};
use muster_base::clock::Clock;
use muster_base::status::NodeStatus;
use muster_base::tasks::Tasks;
use muster_core::base::targets::TargetAllowList;
use proxy::Proxies;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::net::TcpListener;

/// Settings of the gRPC front end.
#[derive(Clone, Debug)]
pub struct GrpcOptions {
    /// Maximum number of connections. At the limit, one of the address with the most is evicted.
    pub max_connections: usize,
    /// Maximum number of connections per client address.
    pub max_connections_per_client: usize,
    /// Maximum size of a message.
    pub max_message_bytes: usize,
    /// Maximum total size of buffered requests.
    pub max_buffered_bytes: usize,
    /// Time for open calls to finish on shutdown.
    pub shutdown_timeout: Duration,
    /// Abilities advertised to clients, and whether the node has each. Source: Nacos `AbilityKey`.
    pub abilities: &'static [(&'static str, bool)],
    /// Proxies whose clients may state their address.
    pub proxies: TargetAllowList,
    /// Whether pushes may be compressed for the streams that accept gzip.
    pub push_compression: bool,
}

impl Default for GrpcOptions {
    fn default() -> Self {
        Self {
            max_connections: 50_000,
            max_connections_per_client: 10_000,
            max_message_bytes: 16 << 20,
            max_buffered_bytes: 256 << 20,
            shutdown_timeout: Duration::from_secs(10),
            abilities: &[],
            proxies: TargetAllowList::loopback(),
            push_compression: true,
        }
    }
}

/// Observes connects and disconnects.
pub trait ConnectionObserver: Send + Sync {
    /// Called on setup, before the client's requests are accepted. Returning `false` closes the connection.
    fn on_connect<'a>(
        &'a self,
        _connection: &'a Arc<Connection>,
        _setup: &'a ClientInfo,
    ) -> BoxFuture<'a, bool> {
        Box::pin(ready(true))
    }

    /// Called after a connection has closed, possibly twice. `stopping` is set if the node is shutting down.
    fn on_disconnect<'a>(&'a self, connection: &'a Arc<Connection>, stopping: bool) -> BoxFuture<'a, ()>;

    /// Returns what the connections with these ids register, subscribe and listen to, or `None` if that is
    /// not known.
    fn uses<'a>(&'a self, connections: &'a [ArcStr]) -> BoxFuture<'a, Option<Vec<ResourceUse>>>;
}

/// The handlers, observers and authenticator of a server.
struct Dispatcher {
    table: GrpcRouteTable,
    observers: Vec<Arc<dyn ConnectionObserver>>,
    authenticator: Arc<dyn Authenticator>,
}

/// The gRPC front end, shared by all connections.
pub struct GrpcServer {
    status: Arc<NodeStatus>,
    clock: Clock,
    options: GrpcOptions,
    tls: ReloadableTls,
    budget: Arc<BufferBudget>,
    connections: ConnectionRegistry,
    proxies: Proxies,
    metrics: GrpcMetrics,
    dispatcher: OnceLock<Dispatcher>,
}

impl std::fmt::Debug for GrpcServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("GrpcServer").finish_non_exhaustive()
    }
}

impl GrpcServer {
    /// Creates a server without handlers or listeners, so that handlers can hold a reference to it.
    pub fn new(status: Arc<NodeStatus>, clock: Clock, options: GrpcOptions, tls: ReloadableTls) -> Arc<Self> {
        Arc::new(Self {
            status,
            clock,
            budget: Arc::new(BufferBudget::new(options.max_buffered_bytes)),
            options,
            tls,
            connections: ConnectionRegistry::default(),
            proxies: Proxies::default(),
            metrics: GrpcMetrics::default(),
            dispatcher: OnceLock::new(),
        })
    }

    /// Installs the handlers, observers and authenticator. Only the first call has an effect.
    pub fn set_handlers(
        &self,
        table: GrpcRouteTable,
        observers: Vec<Arc<dyn ConnectionObserver>>,
        authenticator: Arc<dyn Authenticator>,
    ) {
        self.dispatcher.get_or_init(|| Dispatcher { table, observers, authenticator });
    }

    /// Starts accepting on the client port and the optional member port, and starts the liveness sweep.
    pub fn start(self: &Arc<Self>, tasks: &Tasks, clients: TcpListener, members: Option<TcpListener>) {
        let listeners = [(ConnectionSource::Sdk, Some(clients)), (ConnectionSource::Cluster, members)];
        for (source, listener) in listeners {
            let Some(listener) = listener else { continue };
            let server = self.clone();
            let connections = tasks.clone();
            tasks.spawn("grpc-accept", move |stop| server.accept(listener, source, connections, stop));
        }
        let server = self.clone();
        tasks.spawn("grpc-watch", |stop| server.sweep_connections(stop));
    }

    /// Returns a snapshot of the connection and push metrics.
    pub fn counters(&self) -> GrpcCounters {
        GrpcCounters {
            connections: self.connections.len() as u64,
            buffered_bytes: self.budget.bytes() as u64,
            ..self.metrics.snapshot()
        }
    }

    /// Returns statistics by request type, omitting unused types.
    pub fn request_stats(&self) -> Vec<(&'static str, GrpcRequestStats)> {
        self.dispatcher.get().map(|dispatcher| dispatcher.table.request_stats()).unwrap_or_default()
    }

    /// Returns the push counters.
    pub fn push_metrics(&self) -> &GrpcMetrics {
        &self.metrics
    }

    /// Returns the connection with this id.
    pub fn connection(&self, id: &str) -> Option<Arc<Connection>> {
        self.connections.get(id)
    }

    fn observers(&self) -> &[Arc<dyn ConnectionObserver>] {
        self.dispatcher.get().map(|dispatcher| &*dispatcher.observers).unwrap_or_default()
    }

    /// Notifies all observers of a closed connection.
    async fn on_disconnect(&self, connection: &Arc<Connection>, stopping: bool) {
        for observer in self.observers() {
            observer.on_disconnect(connection, stopping).await;
        }
    }
}
