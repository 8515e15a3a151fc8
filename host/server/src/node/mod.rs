//! The lifecycle of a node: start, run and graceful shutdown.
//!
//! Startup order: data directory, ports, plugins and store, naming loop, cluster, last-known instances,
//! listeners. Shutdown follows the data: connections, requests, naming loop, pushes, store.

mod assemble;
mod clocks;
mod data_dir;
mod error;
mod events;
mod file_limit;
mod fitness;
mod frontend;
mod limits;
mod members;
mod migration;
mod ports;
mod ready;
mod registry;
mod reload;
mod renewals;
mod rollout_target;
mod secret_files;
mod service_inventory;
mod setup;
mod validators;

pub use data_dir::DataDirError;
pub use data_dir::{DATA_FILE, DataDir, LAST_KNOWN_FILE, LOCK_FILE, ReadOnlyDataDir, SITES_DIRECTORY};
pub use error::{RunError, StartError};
pub use limits::rate_limits;
pub use reload::{ReloadOutcome, SettingsReloader};
pub use setup::{
    bootstrap_password, grpc_tls, http_tls, identity_providers, keyring, member_key, nacos_tokens,
};
pub use validators::{InvalidValidator, prepare_validators};

use assemble::OpenedNode;
use muster_base::status::NodeStatus;
use muster_base::tasks::{Tasks, UnfinishedTasks};
use muster_config::ConfigService;
use muster_protocols::tls::ReloadableTls;
use muster_raft::Store;
use muster_registry::naming::NamingHandle;
use muster_settings::Settings;
use ready::ReadyFile;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const LISTEN_BACKLOG: u32 = 1_024;
/// Fractions of the shutdown timeout after which requests, and then their connections, are aborted.
const REQUESTS_SHARE: f64 = 0.7;
const FRONT_SHARE: f64 = 0.8;
/// Fraction of the shutdown timeout for writing the last-known instances, before connections are closed.
const LAST_KNOWN_SHARE: f64 = 0.1;
/// Time for which a former leader stays connected. Members forward writes to it until they learn of its
/// successor. They retry a write that is refused, but cannot retry one that gets no response.
const FORMER_LEADER_LINGER: Duration = Duration::from_millis(500);
/// Minimum time for the store to close, even if the shutdown timeout has passed.
const MIN_STORE_SHUTDOWN: Duration = Duration::from_secs(1);

/// A node that is ready.
pub struct Node {
    stages: ShutdownStages,
    store: Store,
    configs: ConfigService,
    ready: ReadyFile,
    ready_line: String,
    shutdown_timeout: Duration,
    http: SocketAddr,
    udp: SocketAddr,
    reloader: SettingsReloader,
    status: Arc<NodeStatus>,
    naming: NamingHandle,
    plugins: muster_wasm::PluginHost,
    /// Dropped last.
    data_dir: DataDir,
}

/// The TLS configurations of both ports.
#[derive(Clone, Debug)]
struct PortsTls {
    http: ReloadableTls,
    grpc: ReloadableTls,
}

/// Groups of tasks, in shutdown order.
#[derive(Clone)]
struct ShutdownStages {
    /// Writes the last-known instances and derives the last events while connections are still open.
    last_known: Tasks,
    /// The accept loop, all connections, and hooks.
    front: Tasks,
    /// Health checks, proposals, lookups and the clock.
    work: Tasks,
    /// The naming loop.
    naming: Tasks,
    /// Pushes, and saving undelivered events.
    push: Tasks,
}

impl ShutdownStages {
    fn new() -> Self {
        let front = Tasks::new();
        Self {
            last_known: front.stage(),
            work: front.stage(),
            naming: front.stage(),
            push: front.stage(),
            front,
        }
    }

    /// Aborts all tasks.
    async fn abort(&self) {
        for stage in [&self.last_known, &self.front, &self.work, &self.naming, &self.push] {
            // A failed start has nothing to flush.
            let _ = stage.drain(Instant::now()).await;
        }
    }
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node").field("http", &self.http).field("udp", &self.udp).finish_non_exhaustive()
    }
}

impl Node {
    /// Starts a node, and returns once it is serving.
    ///
    /// # Errors
    /// After a [`StartError`], the store is closed and no task is running.
    pub async fn start(settings: &Settings, console: crate::ConsoleFiles) -> Result<Self, StartError> {
        let settings = &file_limit::FileLimit::current().fit(settings, muster_base::machine::memory_size());
        let stages = ShutdownStages::new();
        let (opened, rows) = Box::pin(OpenedNode::open(settings)).await?;
        let store = opened.store.clone();
        let started = Box::pin(opened.serve(settings, stages.clone(), rows, console)).await;
        if started.is_err() {
            store.begin_disconnect();
            stages.abort().await;
            // Report the first error.
            let _ = store.shutdown().await;
        }
        started
    }

    /// `muster ready http=IP:PORT udp=IP:PORT grpc=IP:PORT`
    pub fn ready_line(&self) -> &str {
        &self.ready_line
    }

    /// Returns the HTTP address.
    pub fn http(&self) -> SocketAddr {
        self.http
    }

    /// Returns the source address of UDP pushes.
    pub fn udp(&self) -> SocketAddr {
        self.udp
    }

    /// Returns the handle that reloads the settings and certificates.
    pub fn reloader(&self) -> SettingsReloader {
        self.reloader.clone()
    }

    /// Returns the node's readiness conditions.
    pub fn status(&self) -> Arc<NodeStatus> {
        Arc::clone(&self.status)
    }

    /// Returns the handle to the naming state.
    pub fn naming(&self) -> NamingHandle {
        self.naming.clone()
    }

    /// Runs until `stop` resolves or a task fails, then shuts down gracefully.
    pub async fn run(self, stop: impl Future<Output = ()>) -> Result<(), RunError> {
        tokio::select! {
            () = stop => tracing::info!(timeout = ?self.shutdown_timeout, "shutting down"),
            () = self.stages.front.failed() => {}
        }
        let front = self.stages.front.clone();
        let drained = self.drain().await;
        match front.take_failure() {
            Some(failed) => Err(failed.into()),
            None => drained,
        }
    }

    async fn drain(self) -> Result<(), RunError> {
        let started_at = Instant::now();
        let deadline = started_at + self.shutdown_timeout;
        self.ready.remove();
        // End long polls, so that clients move to other members.
        self.configs.index().close();
        let stages = &self.stages;
        if let Err(unfinished) =
            stages.last_known.drain(started_at + self.shutdown_timeout.mul_f64(LAST_KNOWN_SHARE)).await
        {
            tracing::warn!(%unfinished, "last-known instances were not written in time");
        }
        let requests = stages.front.drain(started_at + self.shutdown_timeout.mul_f64(FRONT_SHARE)).await;
        // Transfer leadership while the other members are still connected.
        if self.store.transfer_leadership().await {
            let remaining = deadline.saturating_duration_since(Instant::now());
            tokio::time::sleep(FORMER_LEADER_LINGER.min(remaining / 2)).await;
        }
        self.store.begin_disconnect();
        let results = [
            ("requests", requests),
            ("work", stages.work.drain(deadline).await),
            ("naming", stages.naming.drain(deadline).await),
            ("pushes", stages.push.drain(deadline).await),
        ];
        self.plugins.close_connections();
        let store_deadline = deadline.max(Instant::now() + MIN_STORE_SHUTDOWN);
        let closed = tokio::time::timeout_at(store_deadline, self.store.shutdown()).await;
        for (stage, result) in results {
            result.map_err(|UnfinishedTasks(names)| UnfinishedTasks(format!("{stage}: {names}")))?;
        }
        match closed {
            Ok(closed) => closed?,
            // Acknowledged writes are already on disk.
            Err(_) => tracing::warn!("the store did not close within the shutdown timeout"),
        }
        tracing::info!(after = ?started_at.elapsed(), "stopped");
        drop(self.data_dir);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
