//! Lifecycle of one Raft instance. `supervisor` starts a new one when it fails.

use crate::consensus::elections::Elections;
use crate::consensus::member_state::Conduct;
use crate::consensus::network::Network;
use crate::consensus::options::RaftOptions;
use crate::consensus::proposer::{self, Proposal, Turn};
use crate::consensus::state_machine::StateMachine;
use crate::error::OpenError;
use crate::membership::group::Group;
use crate::membership::identity::Identity;
use crate::state::change_feed::Publisher;
use crate::storage::db::Db;
use crate::storage::log_store::LogStore;
use crate::types::{Fatal, Metrics, Node, Raft};
use openraft::error::{InitializeError, RaftError};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Once, PoisonError};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// When the queue is full, `propose` waits within its deadline.
const QUEUE: usize = 4_096;
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// State shared by successive Raft instances of a store.
#[derive(Clone)]
pub(crate) struct Parts {
    pub(crate) options: RaftOptions,
    pub(crate) db: Arc<Db>,
    pub(crate) network: Network,
    pub(crate) identity: Arc<Identity>,
    pub(crate) conduct: Arc<Conduct>,
    pub(crate) publisher: Publisher,
}

pub(crate) struct Engine {
    pub(crate) raft: Raft,
    pub(crate) metrics: watch::Receiver<Metrics>,
    pub(crate) elections: Elections,
    panics: u64,
    running: Mutex<Option<Running>>,
}

/// Taken when the engine stops.
struct Running {
    queue: mpsc::Sender<Proposal>,
    proposer: JoinHandle<()>,
    elections: JoinHandle<()>,
    /// Closed once the state machine has stopped.
    applying: mpsc::Receiver<()>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Stopped {
    /// Whether all queued proposals were written.
    pub(crate) drained: bool,
    /// Whether all tasks have exited.
    pub(crate) ended: bool,
}

impl Engine {
    pub(crate) async fn start(parts: &Parts) -> Result<Self, OpenError> {
        watch_panics();
        let Parts { options, db, network, identity, conduct, publisher } = parts;
        let (node, path) = (identity.node(), options.path.clone());
        let refused = |reason: String| OpenError::Raft { path: path.clone(), reason };
        let config = options.config().validate().map_err(|error| refused(error.to_string()))?;
        let (rows, applying) = StateMachine::new(db.clone(), publisher.clone(), conduct.clone());
        let log = LogStore::new(db.clone());
        let panics = PANICS.load(Ordering::Acquire);
        let raft = Raft::new(node, Arc::new(config), network.clone(), log.clone(), rows).await;
        let raft = raft.map_err(|error| refused(error.to_string()))?;
        found_alone(&raft, parts).await?;
        let metrics = raft.metrics();
        let turn = Turn::default();
        let elections = Elections {
            raft: raft.clone(),
            metrics: metrics.clone(),
            network: network.clone(),
            identity: identity.clone(),
            conduct: conduct.clone(),
            log,
            turn: turn.clone(),
        };
        let (queue, waiting) = mpsc::channel(QUEUE);
        #[allow(clippy::disallowed_methods, reason = "ended by `stop`")]
        let running = Running {
            queue,
            proposer: tokio::spawn(proposer::run(
                raft.clone(),
                conduct.clone(),
                turn,
                metrics.clone(),
                waiting,
            )),
            elections: tokio::spawn(elections.clone().run()),
            applying,
        };
        Ok(Self { raft, metrics, elections, panics, running: Mutex::new(Some(running)) })
    }

    /// Returns the proposal queue, or `None` once stopping.
    pub(crate) fn queue(&self) -> Option<mpsc::Sender<Proposal>> {
        self.running().as_ref().map(|running| running.queue.clone())
    }

    /// Waits until Raft fails, and returns the reason.
    pub(crate) async fn broken(&self) -> String {
        let mut metrics = self.metrics.clone();
        loop {
            let ended = metrics.wait_for(|metrics| failure(metrics).is_some());
            match timeout(LOOK_EVERY, ended).await {
                Ok(Ok(metrics)) => return failure(&metrics).unwrap_or_default(),
                // The Raft task panicked.
                Ok(Err(_)) => return "raft stopped unexpectedly".into(),
                Err(_) if PANICS.load(Ordering::Acquire) != self.panics => {
                    return "a raft task panicked".into();
                }
                Err(_) => {}
            }
        }
    }

    /// Stops accepting writes, allows `drain` for pending ones, then stops Raft. Idempotent.
    pub(crate) async fn stop(&self, drain: Duration, within: Duration) -> Stopped {
        let Some(running) = self.running().take() else { return Stopped { drained: true, ended: true } };
        let Running { queue, mut proposer, elections, mut applying } = running;
        drop(queue);
        let drained = timeout(drain, &mut proposer).await.is_ok();
        proposer.abort();
        elections.abort();
        let stopped = timeout(within, self.raft.shutdown()).await.is_ok();
        let ended = timeout(within, applying.recv()).await.is_ok();
        Stopped { drained, ended: stopped && ended }
    }

    fn running(&self) -> std::sync::MutexGuard<'_, Option<Running>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        if let Some(running) = self.running().take() {
            running.proposer.abort();
            running.elections.abort();
        }
    }
}

async fn found_alone(raft: &Raft, parts: &Parts) -> Result<(), OpenError> {
    let Parts { options, network, identity, .. } = parts;
    let refused = |reason: String| OpenError::Raft { path: options.path.clone(), reason };
    // Check first: openraft logs an error if the node is already initialized.
    let initialized = raft.is_initialized().await.map_err(|error| refused(error.to_string()))?;
    if options.bootstrap && !initialized {
        network.group.founds().await?;
        let alone = BTreeMap::from([(identity.node(), Node::new(&options.address))]);
        match raft.initialize(alone).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
            Err(error) => return Err(refused(error.to_string())),
        }
    }
    // A single node, or a file that predates group ids, generates its own.
    if (options.bootstrap || initialized) && network.group.get().is_none() {
        network.group.set(Group::draw()).await?;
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
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if panic.location().is_some_and(|place| place.file().contains("openraft")) {
                PANICS.fetch_add(1, Ordering::AcqRel);
            }
            before(panic);
        }));
    });
}
