//! A node's gRPC front end with the real naming loop and store, but no listening socket.

use arc_swap::ArcSwap;
use muster_base::clock::Clock;
use muster_base::status::{NodeStatus, Status};
use muster_base::tasks::Tasks;
use muster_config::grpc::Listeners;
use muster_config::{Configs, Index};
use muster_core::naming::{Naming, Protection};
use muster_protocols::access::Everybody;
use muster_protocols::grpc::offline::Offline;
use muster_protocols::grpc::{Options, Server, Table};
use muster_protocols::tls::CurrentTls;
use muster_raft::{Feed, RaftOptions, Store};
use muster_registry::agreed::Agreed;
use muster_registry::filters::Filters;
use muster_registry::grpc::Services;
use muster_registry::lists::Lists;
use muster_registry::naming::{self, Executors, NamingHandle, Published};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;

/// A connection setup request as the Java SDK sends it.
pub const SETUP: &[u8] = br#"{"headers":{},"clientVersion":"Nacos-Java-Client:v2.5.1","tenant":"","labels":{"source":"sdk","module":"naming","AppName":"orders"},"abilityTable":{},"module":"internal"}"#;

/// A node with one established connection.
pub struct Target {
    runtime: Runtime,
    node: Arc<Server>,
    tasks: Tasks,
    connection: Option<Offline>,
    _folder: TempDir,
}

impl std::fmt::Debug for Target {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Target").finish_non_exhaustive()
    }
}

/// The node is never reused after a panic.
impl UnwindSafe for Target {}
/// See [`UnwindSafe`].
impl RefUnwindSafe for Target {}

impl Target {
    /// Starts the node.
    ///
    /// # Errors
    /// Fails if the directory, runtime or store cannot be created.
    pub fn start() -> Result<Self, Box<dyn std::error::Error>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let folder = tempfile::tempdir()?;
        let tasks = Tasks::new();
        let node = runtime.block_on(start(&folder, &tasks))?;
        let mut target = Self { runtime, node, tasks, connection: None, _folder: folder };
        let connection = target.connect()?;
        target
            .runtime
            .block_on(connection.stream(&super::payload::encode(b"ConnectionSetupRequest", SETUP)))?;
        connection.sent().ok_or("a setup with abilities is acknowledged")?;
        target.connection = Some(connection);
        Ok(target)
    }

    /// Opens another connection, without sending a setup request.
    ///
    /// # Errors
    /// Fails if the connection limit is reached.
    pub fn connect(&self) -> Result<Offline, Box<dyn std::error::Error>> {
        Offline::new(self.node.clone(), ([127, 0, 0, 1], 5).into())
            .ok_or_else(|| "too many connections".into())
    }

    /// Sends a unary request on the established connection. Returns `None` if `message` is not a valid
    /// payload.
    pub fn unary(&self, message: &[u8]) -> Option<Vec<u8>> {
        let answer = self.runtime.block_on(self.connection.as_ref()?.unary(message)).ok();
        self.alive();
        answer
    }

    /// Sends a stream message on `connection`. Returns whether it was a valid payload.
    pub fn stream(&self, connection: &Offline, message: &[u8]) -> bool {
        let taken = self.runtime.block_on(connection.stream(message)).is_ok();
        self.alive();
        taken
    }

    /// Panics if a task of the node has failed.
    fn alive(&self) {
        if let Some(failed) = self.tasks.take_failure() {
            #[allow(clippy::panic, reason = "fuzz targets report failures by panicking")]
            {
                panic!("{failed}");
            }
        }
    }
}

async fn start(folder: &TempDir, tasks: &Tasks) -> Result<Arc<Server>, Box<dyn std::error::Error>> {
    let (requests, commit, inbox) = naming::queues();
    let options = RaftOptions { path: folder.path().join("muster.redb"), ..RaftOptions::default() };
    let index = Arc::new(Index::default());
    let feed = Feed { naming: commit, configurations: Some(index.clone()) };
    let (store, rows) = Store::open(options, feed).await?;
    let clock = Clock::system();
    let configs = Configs::new(index, store.clone(), clock.clone(), muster_config::Options::default());
    let (published, switches) = (Arc::new(Published::default()), Arc::new(ArcSwap::default()));
    let handle = NamingHandle::new(requests, store, published.clone(), switches.clone());
    let lists = Lists::new(published.clone(), Filters::default(), Protection::default());
    let status = Arc::new(NodeStatus::default());
    status.set(Status::Up, None);
    let abilities = &["fuzzyWatch"];
    let options = Options { connections: 16, abilities, ..Options::default() };
    let server = Server::new(status, clock.clone(), options, CurrentTls::new(None));
    let own = muster_registry::grpc::Options::default();
    let services = Services::new(handle, lists, switches.clone(), clock.clone(), own, server.clone());
    let listeners = Listeners::new(configs, clock.clone());
    let mut table = Table::new();
    services.requests(&mut table);
    listeners.requests(&mut table);
    server.serving(table, vec![services.clone(), listeners], Arc::new(Everybody));
    // Persistent instances are not health-checked here, so the receivers are dropped.
    let ((probes, _), (asks, _), (proposals, _)) = (mpsc::channel(1), mpsc::channel(1), mpsc::channel(1));
    let (agreed, pushers) = (Agreed::default(), vec![services as _]);
    let (grants, links) = (None, None);
    let executors =
        Executors { published, switches, agreed, grants, pushers, probes, links, asks, proposals };
    naming::start(tasks, clock, Naming::default(), rows, inbox, executors).await?;
    Ok(server)
}
