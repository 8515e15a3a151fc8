//! Lifecycle of one Raft instance. `supervisor` starts a new one when it fails.

use crate::consensus::elections::ElectionDriver;
use crate::consensus::member_state::NodeState;
use crate::consensus::network::Network;
use crate::consensus::options::RaftOptions;
use crate::consensus::peer_client::PeerClients;
use crate::consensus::proposer::{self, Proposal, WriteLock};
use crate::consensus::snapshot_receiver::SnapshotReceiver;
use crate::consensus::state_machine::{Raft, StateMachine};
use crate::error::OpenError;
use crate::membership::group::RaftGroupId;
use crate::membership::identity::IdentityRegistry;
use crate::state::change_feed::ChangePublisher;
use crate::storage::db::Db;
use crate::storage::log_store::LogStore;
use crate::types::{Fatal, Metrics, MetricsWatch, Node};
use openraft::errors::{InitializeError, RaftError};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// When the queue is full, `propose` waits within its deadline.
const PROPOSAL_QUEUE_CAPACITY: usize = 4_096;
const PANIC_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// State shared by successive Raft instances of a store.
#[derive(Clone)]
pub(crate) struct EngineContext {
    pub(crate) options: RaftOptions,
    pub(crate) db: Arc<Db>,
    pub(crate) network: Network,
    pub(crate) identity: Arc<IdentityRegistry>,
    pub(crate) node_state: Arc<NodeState>,
    pub(crate) publisher: ChangePublisher,
}

pub(crate) struct RaftEngine {
    pub(crate) raft: Raft,
    pub(crate) metrics: MetricsWatch,
    pub(crate) snapshots: SnapshotReceiver,
    pub(crate) elections: ElectionDriver,
    panics: u64,
    running: Mutex<Option<EngineTasks>>,
}

/// Taken when the engine stops.
struct EngineTasks {
    queue: mpsc::Sender<Proposal>,
    proposer: JoinHandle<()>,
    elections: JoinHandle<()>,
    /// Closed once the state machine has stopped.
    state_machine_alive: mpsc::Receiver<()>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct StopOutcome {
    /// Whether all queued proposals were written.
    pub(crate) drained: bool,
    /// Whether all tasks have exited.
    pub(crate) exited: bool,
}

impl RaftEngine {
    pub(crate) async fn start(context: &EngineContext) -> Result<Self, OpenError> {
        watch_panics();
        let EngineContext { options, db, network, identity, node_state, publisher } = context;
        let node = identity.node();
        let path = options.path.clone();
        let raft_error = |reason: String| OpenError::Raft { path: path.clone(), reason };
        let config = options.config().validate().map_err(|error| raft_error(error.to_string()))?;
        let (state_machine, state_machine_alive) =
            StateMachine::new(db.clone(), publisher.clone(), node_state.clone());
        let log = LogStore::new(db.clone());
        let panics = PANICS.load(Ordering::Acquire);
        let peers = PeerClients { network: network.clone(), log: log.clone() };
        let raft = Raft::new(node, Arc::new(config), peers, log.clone(), state_machine).await;
        let raft = raft.map_err(|error| raft_error(error.to_string()))?;
        bootstrap_single_node(&raft, context).await?;
        let metrics = MetricsWatch(raft.metrics());
        let write_lock = WriteLock::default();
        let elections = ElectionDriver {
            raft: raft.clone(),
            metrics: metrics.clone(),
            network: network.clone(),
            identity: identity.clone(),
            node_state: node_state.clone(),
            log,
            write_lock: write_lock.clone(),
        };
        let (queue, proposals) = mpsc::channel(PROPOSAL_QUEUE_CAPACITY);
        #[allow(clippy::disallowed_methods, reason = "stopped by `stop`")]
        let running = EngineTasks {
            queue,
            proposer: tokio::spawn(proposer::run(
                raft.clone(),
                node_state.clone(),
                write_lock,
                metrics.clone(),
                proposals,
            )),
            elections: tokio::spawn(elections.clone().run()),
            state_machine_alive,
        };
        let snapshots = SnapshotReceiver::default();
        Ok(Self { raft, metrics, snapshots, elections, panics, running: Mutex::new(Some(running)) })
    }

    /// Returns the proposal queue, or `None` once stopping.
    pub(crate) fn queue(&self) -> Option<mpsc::Sender<Proposal>> {
        self.running().as_ref().map(|running| running.queue.clone())
    }

    /// Waits until Raft fails, and returns the reason.
    pub(crate) async fn wait_for_failure(&self) -> String {
        let mut metrics = self.metrics.clone();
        loop {
            let failed = metrics.wait_for(|metrics| failure(metrics).is_some());
            match timeout(PANIC_POLL_INTERVAL, failed).await {
                Ok(Ok(metrics)) => return failure(&metrics).unwrap_or_default(),
                // The Raft task panicked.
                Ok(Err(_)) => return "raft stopped unexpectedly".into(),
                Err(_) if PANICS.load(Ordering::Acquire) != self.panics => {
                    return "a raft task panicked".into();
                }
                Err(_) => {}
            }
            // Raft does not see a failed sync of the commit index until its next write.
            if let Some(reason) = self.elections.log.failure() {
                return reason;
            }
        }
    }

    /// Stops accepting writes, allows `drain` for pending ones, then stops Raft. Idempotent.
    pub(crate) async fn stop(&self, drain_timeout: Duration, stop_timeout: Duration) -> StopOutcome {
        let Some(running) = self.running().take() else { return StopOutcome { drained: true, exited: true } };
        let EngineTasks { queue, mut proposer, elections, mut state_machine_alive } = running;
        drop(queue);
        let drained = timeout(drain_timeout, &mut proposer).await.is_ok();
        proposer.abort();
        elections.abort();
        let stopped = timeout(stop_timeout, self.raft.shutdown()).await.is_ok();
        let exited = timeout(stop_timeout, state_machine_alive.recv()).await.is_ok();
        // An append outlives Raft, and must not reach a reopened file.
        let is_idle = timeout(stop_timeout, self.elections.log.wait_until_idle()).await.is_ok();
        StopOutcome { drained, exited: stopped && exited && is_idle }
    }

    fn running(&self) -> parking_lot::MutexGuard<'_, Option<EngineTasks>> {
        self.running.lock()
    }
}

impl Drop for RaftEngine {
    fn drop(&mut self) {
        if let Some(running) = self.running().take() {
            running.proposer.abort();
            running.elections.abort();
        }
    }
}

async fn bootstrap_single_node(raft: &Raft, context: &EngineContext) -> Result<(), OpenError> {
    let EngineContext { options, network, identity, .. } = context;
    let raft_error = |reason: String| OpenError::Raft { path: options.path.clone(), reason };
    // Check first: openraft logs an error if the node is already initialized.
    let initialized = raft.is_initialized().await.map_err(|error| raft_error(error.to_string()))?;
    if options.bootstrap && !initialized {
        network.group.mark_bootstrapped().await?;
        let members = BTreeMap::from([(identity.node(), Node::new(&options.address))]);
        match raft.initialize(members).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
            Err(error) => return Err(raft_error(error.to_string())),
        }
    }
    // A single node, or a file that predates group ids, generates its own.
    if (options.bootstrap || initialized) && network.group.get().is_none() {
        network.group.set(RaftGroupId::generate()).await?;
    }
    Ok(())
}

fn failure(metrics: &Metrics) -> Option<String> {
    match &metrics.running_state {
        Ok(()) | Err(Fatal::Stopped) => None,
        Err(error) => Some(error.to_string()),
    }
}

/// Number of panics inside openraft in this process. Some of its tasks can die unnoticed.
static PANICS: AtomicU64 = AtomicU64::new(0);

fn watch_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let previous_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if panic.location().is_some_and(|location| location.file().contains("openraft")) {
                PANICS.fetch_add(1, Ordering::AcqRel);
            }
            previous_hook(panic);
        }));
    });
}
