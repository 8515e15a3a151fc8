//! A node's gRPC front end with the real naming loop and store, but no listening socket.

use arc_swap::ArcSwap;
use muster_base::clock::Clock;
use muster_base::status::{NodeStatus, ServerStatus};
use muster_base::tasks::Tasks;
use muster_config::grpc::ConfigGrpcService;
use muster_config::{ConfigIndex, ConfigService};
use muster_core::naming::{Naming, Protection};
use muster_protocols::access::AllowAll;
use muster_protocols::grpc::offline::OfflineConnection;
use muster_protocols::grpc::{GrpcOptions, GrpcRouteTable, GrpcServer};
use muster_protocols::tls::ReloadableTls;
use muster_raft::{ChangeFeed, RaftOptions, Store};
use muster_registry::filters::PushFilters;
use muster_registry::grpc::GrpcNaming;
use muster_registry::lists::ListBuilder;
use muster_registry::naming::{self, EffectExecutors, NamingHandle, PublishedServices};
use muster_rollout::desired_state::DesiredPlugins;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;

/// A connection setup request as the Java SDK sends it.
pub const SETUP: &[u8] = br#"{"headers":{},"clientVersion":"Nacos-Java-Client:v2.5.1","tenant":"","labels":{"source":"sdk","module":"naming","AppName":"orders"},"abilityTable":{},"module":"internal"}"#;

/// A node with one established connection.
pub struct FuzzNode {
    runtime: Runtime,
    node: Arc<GrpcServer>,
    tasks: Tasks,
    connection: Option<OfflineConnection>,
    _dir: TempDir,
}

impl std::fmt::Debug for FuzzNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FuzzNode").finish_non_exhaustive()
    }
}

/// The node is never reused after a panic.
impl UnwindSafe for FuzzNode {}
/// See [`UnwindSafe`].
impl RefUnwindSafe for FuzzNode {}

impl FuzzNode {
    /// Starts the node.
    ///
    /// # Errors
    /// Fails if the directory, runtime or store cannot be created.
    pub fn start() -> Result<Self, Box<dyn std::error::Error>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let dir = tempfile::tempdir()?;
        let tasks = Tasks::new();
        let node = runtime.block_on(start(&dir, &tasks))?;
        let mut target = Self { runtime, node, tasks, connection: None, _dir: dir };
        let connection = target.connect()?;
        target
            .runtime
            .block_on(connection.stream(&super::payload::encode(b"ConnectionSetupRequest", SETUP)))?;
        connection.next_outgoing().ok_or("a setup with abilities is acknowledged")?;
        target.connection = Some(connection);
        Ok(target)
    }

    /// Opens another connection, without sending a setup request.
    ///
    /// # Errors
    /// Fails if the connection limit is reached.
    pub fn connect(&self) -> Result<OfflineConnection, Box<dyn std::error::Error>> {
        OfflineConnection::new(self.node.clone(), ([127, 0, 0, 1], 5).into())
            .ok_or_else(|| "too many connections".into())
    }

    /// Sends a unary request on the established connection. Returns `None` if `message` is not a valid
    /// payload.
    pub fn unary(&self, message: &[u8]) -> Option<Vec<u8>> {
        let response = self.runtime.block_on(self.connection.as_ref()?.unary(message)).ok();
        self.assert_no_task_failed();
        response
    }

    /// Sends a stream message on `connection`. Returns whether it was a valid payload.
    pub fn stream(&self, connection: &OfflineConnection, message: &[u8]) -> bool {
        let accepted = self.runtime.block_on(connection.stream(message)).is_ok();
        self.assert_no_task_failed();
        accepted
    }

    /// Panics if a task of the node has failed.
    fn assert_no_task_failed(&self) {
        if let Some(failure) = self.tasks.take_failure() {
            #[allow(clippy::panic, reason = "fuzz targets report failures by panicking")]
            {
                panic!("{failure}");
            }
        }
    }
}

async fn start(dir: &TempDir, tasks: &Tasks) -> Result<Arc<GrpcServer>, Box<dyn std::error::Error>> {
    let (requests, commit, inbox) = naming::queues();
    let options = RaftOptions { path: dir.path().join("muster.redb"), ..RaftOptions::default() };
    let index = Arc::new(ConfigIndex::default());
    let feed = ChangeFeed { naming: commit, observer: Some(index.clone()) };
    let (store, rows) = Store::open(options, feed).await?;
    let clock = Clock::system();
    let configs =
        ConfigService::new(index, store.clone(), clock.clone(), muster_config::ConfigOptions::default());
    let (published, switches) = (Arc::new(PublishedServices::default()), Arc::new(ArcSwap::default()));
    let handle = NamingHandle::new(requests, store, published.clone(), switches.clone());
    let lists = ListBuilder::new(published.clone(), PushFilters::default(), Protection::default());
    let status = Arc::new(NodeStatus::default());
    status.set(ServerStatus::Up, None);
    let abilities = &[("fuzzyWatch", true)];
    let options = GrpcOptions { max_connections: 16, abilities, ..GrpcOptions::default() };
    let server = GrpcServer::new(status, clock.clone(), options, ReloadableTls::new(None));
    let naming_options = muster_registry::grpc::GrpcNamingOptions::default();
    let services =
        GrpcNaming::new(handle, lists, switches.clone(), clock.clone(), naming_options, server.clone());
    let listeners = ConfigGrpcService::new(configs, clock.clone());
    let mut table = GrpcRouteTable::new();
    services.register_routes(&mut table);
    listeners.register_handlers(&mut table);
    server.set_handlers(table, vec![services.clone(), listeners], Arc::new(AllowAll));
    // Persistent instances are not health-checked here, so the receivers are dropped.
    let ((probes, _), (opinion_sender, _)) = (mpsc::channel(1), mpsc::channel(1));
    let (desired_plugins, pushers) = (DesiredPlugins::default(), vec![services as _]);
    let (grants, links) = (None, None);
    let executors = EffectExecutors {
        published,
        switches,
        desired: desired_plugins,
        grants,
        pushers,
        probes,
        links,
        opinion_requests: opinion_sender,
        writes: Default::default(),
    };
    naming::start(tasks, clock, Naming::default(), rows, inbox, executors).await?;
    Ok(server)
}
