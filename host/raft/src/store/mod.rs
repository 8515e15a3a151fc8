//! The [`Store`] handle.

mod abandoned_uploads;
mod admission;
pub(crate) mod audit;
mod audit_budget;
mod cleanup;
mod commit_sync;
mod corruption;
pub(crate) mod deletions;
mod execute;
mod former_groups;
mod history_scan;
mod leader_term;
mod levels;
mod load_state;
pub(crate) mod members;
mod membership_lock;
mod participation;
pub(crate) mod peer_requests;
mod progress;
pub(crate) mod read;
mod status;
mod supervisor;

pub use corruption::Corruption;
pub use leader_term::LeaderTerm;
pub use load_state::NotLoaded;
pub use participation::JoinState;
pub use progress::LagCause;
pub use status::{RaftRole, RaftStatus, ReplicationStatus};

use crate::consensus::engine::{EngineContext, RaftEngine};
use crate::consensus::member_state::{self, NodeState};
use crate::consensus::network::{CommittedWrite, Network, Transport};
use crate::consensus::options::RaftOptions;
use crate::consensus::proposer::Proposal;
use crate::error::{OpenError, ProposeError, ShutdownError, SnapshotError, StoreFailure};
use crate::legacy::log_gap::close_gap;
use crate::membership::group::{GroupState, RaftGroupId};
use crate::membership::identity::IdentityRegistry;
use crate::space::free_space::Ballast;
use crate::space::snapshot_space::InstallSpace;
use crate::state::change_feed::{ChangeFeed, ChangePublisher};
use crate::state::initial_rows::InitialRows;
use crate::state::recovery::{applied_index, recover};
use crate::storage::db::{Db, blocking};
use crate::storage::rows;
use crate::types::{EncodedCommand, Metrics, Node, State};
use arc_swap::{ArcSwap, ArcSwapOption};
use futures_util::future::BoxFuture;
use muster_core::cluster::fitness::Fitness;
use muster_core::persist::{Command, Reply};
use openraft::ChangeMembers;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};

const RETRY_DELAY: Duration = Duration::from_millis(20);
/// Delay before a snapshot is requested again.
const SNAPSHOT_RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum wait for a leader: longer than an election, but not longer than callers wait.
const LEADER_WAIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The durable rows of this node. Clones are handles to the same store.
#[derive(Clone)]
pub struct Store(pub(crate) Arc<StoreInner>);

pub(crate) struct StoreInner {
    pub(crate) context: EngineContext,
    /// Replaced after a failure.
    pub(crate) engine: ArcSwap<RaftEngine>,
    /// Reason for a temporary write outage.
    pub(crate) fault: ArcSwapOption<String>,
    /// Set on permanent failure.
    pub(crate) failed: watch::Sender<Option<StoreFailure>>,
    pub(crate) join_state: watch::Sender<JoinState>,
    /// See [`Store::set_fitness`].
    fitness: Mutex<Fitness>,
    pub(crate) install_space: InstallSpace,
    /// See [`membership_lock`].
    pub(crate) membership_mutex: tokio::sync::Mutex<()>,
    /// Background tasks; empty once shutting down.
    tasks: Mutex<Vec<JoinHandle<()>>>,
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Store").field(&self.0.context.options.path).finish()
    }
}

impl Store {
    /// Opens the data file, applies the committed log and starts Raft. The only voter also waits until it is
    /// the leader.
    ///
    /// Returns the store and the initial naming rows. Load these, then read the channel: together they
    /// deliver every acknowledged write exactly once. With several voters, the latest writes may arrive on
    /// the channel once a leader has confirmed them.
    ///
    /// A full channel blocks writes, so its reader must never wait for [`Store::propose`].
    ///
    /// # Errors
    /// Returns an [`OpenError`] that names the file and the remedy.
    pub fn open(
        options: RaftOptions,
        feed: impl Into<ChangeFeed>,
    ) -> BoxFuture<'static, Result<(Self, InitialRows), OpenError>> {
        Self::open_with_transport(None, options, feed)
    }

    /// Like [`Store::open`], for a cluster member. Pass incoming calls to [`Store::serve`]. The member does
    /// not participate before [`Store::finish_introduction`].
    ///
    /// # Errors
    /// See [`Store::open`].
    pub fn open_with_transport(
        transport: Option<Arc<dyn Transport>>,
        options: RaftOptions,
        feed: impl Into<ChangeFeed>,
    ) -> BoxFuture<'static, Result<(Self, InitialRows), OpenError>> {
        Self::open_inner(transport, options, feed.into())
    }

    /// Not generic, so that Raft is not compiled again in every crate that opens a store.
    fn open_inner(
        transport: Option<Arc<dyn Transport>>,
        options: RaftOptions,
        feed: ChangeFeed,
    ) -> BoxFuture<'static, Result<(Self, InitialRows), OpenError>> {
        Box::pin(async move {
            let (db, node, rows, applied) = open_file(&options, &feed).await?;
            let context = EngineContext {
                network: Network { transport, group: GroupState::read(db.clone()).await? },
                identity: Arc::new(IdentityRegistry::begin(db.clone(), node).await?),
                node_state: Arc::new(NodeState::new(&options.path, options.bootstrap)),
                publisher: ChangePublisher::new(feed, applied),
                options,
                db,
            };
            context.node_state.raise_level(blocking(&context.db, |db| db.read(rows::level)).await?);
            let engine = RaftEngine::start(&context).await?;
            let store = Self(Arc::new(StoreInner {
                context,
                engine: ArcSwap::from_pointee(engine),
                fault: ArcSwapOption::empty(),
                failed: watch::Sender::new(None),
                join_state: watch::Sender::new(JoinState::NoGroup),
                fitness: Mutex::new(Fitness::STARTING),
                install_space: InstallSpace::default(),
                membership_mutex: tokio::sync::Mutex::default(),
                tasks: Mutex::default(),
            }));
            let started = async {
                if store.0.context.options.bootstrap {
                    store.await_sole_leadership().await?;
                }
                Ok::<_, OpenError>(store.detect_loaded().await?)
            };
            if let Err(error) = started.await {
                // Report the first error.
                let _ = store.shutdown().await;
                return Err(error);
            }
            store.restore_given_up();
            store.update_join_state().await;
            #[allow(
                clippy::disallowed_methods,
                reason = "stopped by `shutdown`, or when the last handle is dropped"
            )]
            let tasks = vec![
                tokio::spawn(supervisor::supervise(Arc::downgrade(&store.0))),
                tokio::spawn(supervisor::maintain(Arc::downgrade(&store.0))),
                tokio::spawn(progress::exchange_periodically(Arc::downgrade(&store.0))),
                tokio::spawn(abandoned_uploads::collect(Arc::downgrade(&store.0))),
                tokio::spawn(membership_lock::complete_interrupted_changes(Arc::downgrade(&store.0))),
                tokio::spawn(commit_sync::run(Arc::downgrade(&store.0))),
                tokio::spawn(cleanup::run(Arc::downgrade(&store.0))),
                tokio::spawn(audit_budget::run(Arc::downgrade(&store.0))),
            ];
            *store.tasks() = tasks;
            Ok((store, rows))
        })
    }

    /// Returns the id of this node.
    pub fn node_id(&self) -> u64 {
        self.0.context.identity.node()
    }

    /// Returns the group id, or `None` before bootstrapping or joining.
    pub fn group(&self) -> Option<RaftGroupId> {
        self.0.context.network.group.get()
    }

    /// Writes `command`, forwarding it to the leader if needed.
    ///
    /// On return the write is durable on a quorum, applied locally and published.
    ///
    /// # Errors
    /// Each [`ProposeError`] variant says whether the command may have been written.
    pub fn propose(&self, command: Command) -> BoxFuture<'_, Result<Reply, ProposeError>> {
        Box::pin(async move {
            self.ensure_intact()?;
            let command = self.encode_command(command).await?;
            if let Some(rejection) = self.0.context.node_state.rejection() {
                return Err(ProposeError::Refused { reason: rejection.to_string() });
            }
            let started_at = Instant::now();
            let written = self.write_with_retry(&command, started_at).await?;
            let remaining = self.0.context.options.propose_timeout.saturating_sub(started_at.elapsed());
            if !self.wait_for_applied(written.index, remaining.max(peer_requests::CATCH_UP_TIMEOUT)).await {
                return Err(ProposeError::NotApplied { index: written.index });
            }
            Ok(written.reply)
        })
    }

    /// Writes `command` through the leader, retrying while there is none.
    async fn write_with_retry(
        &self,
        command: &EncodedCommand,
        started_at: Instant,
    ) -> Result<CommittedWrite, ProposeError> {
        let after = self.0.context.options.propose_timeout;
        let deadline = started_at + LEADER_WAIT_TIMEOUT.min(after);
        // Set between attempts: a timeout then means that nothing was written.
        let mut last_error = None;
        let attempts = async {
            loop {
                match self.write_via_leader(command).await {
                    Err(ProposeError::NoLeader) if Instant::now() < deadline => {
                        last_error = Some(ProposeError::NoLeader);
                        tokio::time::sleep(RETRY_DELAY).await;
                        last_error = None;
                    }
                    response => return response,
                }
            }
        };
        let response = timeout_at(started_at + after, attempts).await;
        let response =
            response.unwrap_or_else(|_| Err(last_error.unwrap_or(ProposeError::Timeout { after })));
        response.map_err(|error| match error {
            // Report the caller's timeout rather than the leader's.
            ProposeError::Timeout { .. } => ProposeError::Timeout { after: round_up(started_at.elapsed()) },
            error => error,
        })
    }

    /// Returns the current Raft status.
    pub fn status(&self) -> RaftStatus {
        let silence = self.0.context.node_state.since_leader_contact();
        let engine = self.0.engine.load();
        let mut status = RaftStatus::new(&engine.metrics.borrow(), silence);
        if status.role == RaftRole::Leader && status.members.len() > 1 && engine.elections.log.is_stalled() {
            // It has stopped sending heartbeats, so the others have no leader either.
            status.leader = None;
        }
        if self.0.context.node_state.lost_quorum_in(status.term).is_some() {
            status.leader = None;
        }
        status
    }

    /// Returns whether a write to the log has been in progress for several seconds.
    pub fn is_disk_stalled(&self) -> bool {
        self.0.engine.load().elections.log.is_stalled()
    }

    /// Returns the duration of the latest write to the log, or of the one in progress if that is longer.
    pub fn sync_time(&self) -> Duration {
        self.0.engine.load().elections.log.write_latency()
    }

    /// Waits for a permanent failure, after which the node should stop. Failures that reopening the file
    /// fixes do not count.
    pub fn failed(&self) -> BoxFuture<'_, StoreFailure> {
        Box::pin(async move {
            let mut failed = self.0.failed.subscribe();
            match failed.wait_for(Option::is_some).await.ok().and_then(|failure| failure.clone()) {
                Some(failure) => failure,
                None => std::future::pending().await,
            }
        })
    }

    /// Builds a snapshot of at least the applied entries, which lets Raft purge the log.
    ///
    /// # Errors
    /// Returns [`SnapshotError`] if the store has stopped or this takes longer than a minute.
    pub fn snapshot_now(&self) -> BoxFuture<'_, Result<(), SnapshotError>> {
        Box::pin(async move {
            let after = Duration::from_secs(60);
            let stopped = |reason: String| SnapshotError::Stopped { reason };
            let target_index = self.status().last_applied;
            let engine = self.0.engine.load_full();
            let mut metrics = engine.metrics.clone();
            let built = async {
                loop {
                    // A snapshot already in progress may cover less, so another may be needed.
                    engine.raft.trigger().snapshot().await.map_err(|error| stopped(error.to_string()))?;
                    let covered = metrics.wait_for(|metrics| {
                        metrics.running_state.is_err() || metrics.snapshot.map(|id| id.index) >= target_index
                    });
                    match timeout(SNAPSHOT_RETRY_INTERVAL, covered).await {
                        Ok(Ok(metrics)) => {
                            return metrics.running_state.clone().map_err(|error| stopped(error.to_string()));
                        }
                        Ok(Err(_)) => return Err(stopped("raft has stopped".into())),
                        Err(_) => {}
                    }
                }
            };
            timeout(after, built).await.unwrap_or(Err(SnapshotError::Timeout { after }))
        })
    }

    /// Transfers leadership, so that writes need not wait for an election timeout. Call before closing peer
    /// connections. Returns whether this node was the leader and has stepped down.
    pub fn transfer_leadership(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let engine = self.0.engine.load_full();
            engine.elections.can_transfer_leadership() && engine.elections.transfer_leadership().await
        })
    }

    /// Drains pending writes, stops Raft and closes the file. Idempotent. Keep reading the change channel
    /// until this returns, or drop it.
    ///
    /// # Errors
    /// Returns [`ShutdownError`]; acknowledged writes are safe regardless.
    pub fn shutdown(&self) -> BoxFuture<'_, Result<(), ShutdownError>> {
        Box::pin(async move {
            self.begin_disconnect();
            let after = self.0.context.options.shutdown_timeout;
            for task in std::mem::take(&mut *self.tasks()) {
                task.abort();
            }
            let engine = self.0.engine.load_full();
            // Without a quorum, queued writes cannot finish, so do not wait for them.
            let has_quorum = !member_state::has_lost_quorum(&engine.metrics.borrow());
            let stopped = engine.stop(if has_quorum { after } else { after.min(RETRY_DELAY) }, after).await;
            let closed = blocking(&self.0.context.db, |db| db.close()).await;
            if (has_quorum && !stopped.drained) || !stopped.exited {
                return Err(ShutdownError::Timeout { after });
            }
            closed.map_err(|error| ShutdownError::Storage { message: error.to_string() })
        })
    }

    #[cfg(test)]
    pub(crate) fn db_for_tests(&self) -> &Db {
        &self.0.context.db
    }

    /// Writes as the leader. Fails fast without a quorum, since a new leader might undo the write.
    pub(crate) async fn write_local(&self, command: EncodedCommand) -> Result<CommittedWrite, ProposeError> {
        self.write_in_term(command, None).await
    }

    /// Like [`Self::write_local`], but fails if `term` has ended.
    async fn write_in_term(
        &self,
        command: EncodedCommand,
        term: Option<u64>,
    ) -> Result<CommittedWrite, ProposeError> {
        self.ensure_voters_support(command.level())?;
        let _reservation = self.admit_write(&command).await?;
        let engine = self.0.engine.load_full();
        if member_state::has_lost_quorum(&engine.metrics.borrow()) {
            return Err(ProposeError::NoLeader);
        }
        let queue = engine.queue().ok_or(ProposeError::ShuttingDown)?;
        let (reply, response) = oneshot::channel();
        let sent = queue.send(Proposal { command, term, reply }).await;
        drop(queue);
        sent.map_err(|_| ProposeError::ShuttingDown)?;
        let written = response.await.unwrap_or_else(|_| {
            Err(ProposeError::Storage { reason: "the write was dropped without a response".into() })
        })?;
        tracing::debug!(index = written.index, "proposal committed");
        Ok(written)
    }

    /// Checks that this node, as the leader, can accept more data.
    pub(crate) fn ensure_can_grow(&self) -> Result<(), ProposeError> {
        let node_state = &self.0.context.node_state;
        if let Some(fault) = self.0.fault.load_full() {
            return Err(ProposeError::Storage { reason: fault.to_string() });
        }
        if node_state.is_low_on_space() {
            // Otherwise leadership is about to move to a member with more space.
            let full = ProposeError::DiskFull { reason: "the disk of this node is full".into() };
            return Err(if node_state.has_no_successor() { full } else { ProposeError::NoLeader });
        }
        if self.quorum_is_low_on_space() {
            return Err(ProposeError::DiskFull { reason: "the disks of most members are full".into() });
        }
        Ok(())
    }

    fn quorum_is_low_on_space(&self) -> bool {
        let engine = self.0.engine.load();
        let metrics = engine.metrics.borrow();
        let is_low =
            |id: &u64| self.0.context.node_state.recent_report(*id).is_some_and(|report| report.low_on_space);
        let voters = metrics.membership_config.membership().get_joint_config();
        voters.iter().any(|voters| voters.iter().filter(|id| is_low(id)).count() * 2 >= voters.len().max(1))
    }

    fn tasks(&self) -> parking_lot::MutexGuard<'_, Vec<JoinHandle<()>>> {
        self.0.tasks.lock()
    }

    /// If this node is the only voter, waits until it leads and updates its address.
    pub(crate) async fn await_sole_leadership(&self) -> Result<(), OpenError> {
        let RaftOptions { path, shutdown_timeout, .. } = &self.0.context.options;
        let node_id = self.node_id();
        if !self.is_only_voter().await? {
            return Ok(());
        }
        let engine = self.0.engine.load_full();
        let is_leader = |metrics: &Metrics| {
            let applied = metrics.last_applied.map(|id| id.index);
            metrics.current_leader == Some(node_id) && applied.is_some() && applied == metrics.last_log_index
        };
        let waited =
            engine.raft.wait(Some(*shutdown_timeout)).metrics(is_leader, "the only voter leads").await;
        waited.map_err(|error| match engine.metrics.borrow().running_state.clone() {
            Err(fatal) => OpenError::Raft { path: path.clone(), reason: fatal.to_string() },
            Ok(()) => {
                tracing::error!(%error, "the only voter failed to become leader");
                OpenError::NoLeader { path: path.clone(), waited: *shutdown_timeout }
            }
        })?;
        self.update_own_address().await
    }

    /// Queries Raft directly: its metrics lag.
    async fn is_only_voter(&self) -> Result<bool, OpenError> {
        let node_id = self.node_id();
        let path = self.0.context.options.path.clone();
        let is_only_voter = move |state: &State| state.membership_state.effective().voter_ids().eq([node_id]);
        let response = self.0.engine.load().raft.with_raft_state(is_only_voter).await;
        response.map_err(|error| OpenError::Raft { path, reason: error.to_string() })
    }

    /// Updates this node's address in the membership if it has changed.
    async fn update_own_address(&self) -> Result<(), OpenError> {
        let RaftOptions { address, path, shutdown_timeout, .. } = &self.0.context.options;
        let node_id = self.node_id();
        let known = self.status().members.into_iter().find(|member| member.id == node_id);
        if known.is_some_and(|member| member.address == *address) {
            return Ok(());
        }
        let nodes = BTreeMap::from([(node_id, Node::new(address))]);
        let engine = self.0.engine.load_full();
        let change = engine.raft.change_membership(ChangeMembers::SetNodes(nodes), true);
        let raft_error = |reason: String| OpenError::Raft { path: path.clone(), reason };
        match timeout(*shutdown_timeout, change).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(raft_error(error.to_string())),
            Err(_) => {
                Err(raft_error(format!("the new address was not committed within {shutdown_timeout:?}")))
            }
        }
    }
}

/// Rounds up to 100 ms for display.
fn round_up(time: Duration) -> Duration {
    Duration::from_millis(u64::try_from(time.as_millis().next_multiple_of(100)).unwrap_or(u64::MAX))
}

/// Database, node id, initial rows and last applied index.
type OpenedFile = (Arc<Db>, u64, InitialRows, Option<u64>);

async fn open_file(options: &RaftOptions, feed: &ChangeFeed) -> Result<OpenedFile, OpenError> {
    let RaftOptions { path, node_id, .. } = options.clone();
    let feed = feed.clone();
    let error_path = path.clone();
    let opened = tokio::task::spawn_blocking(move || {
        Ballast::make_room_to_open(&path);
        let (db, node) = Db::open(&path, node_id)?;
        if let Err(error) = db.migrate() {
            tracing::warn!(%error, "failed to migrate the data file; continuing at the next start");
            db.reopen()?;
        }
        if let Err(error) = db.shrink() {
            tracing::warn!(%error, "failed to compact the data file");
            db.reopen()?;
        }
        let db = Arc::new(db);
        close_gap(&db, node)?;
        let rows = recover(&db, node, &feed)?;
        let applied = applied_index(&db)?;
        let quarantined = db.count_quarantined()?;
        if quarantined > 0 {
            tracing::error!(
                quarantined,
                "committed commands are in quarantine on this node: see `muster raft status` and `doctor`"
            );
        }
        Ok((db, node, rows, applied))
    });
    let corrupt_error =
        |error: tokio::task::JoinError| OpenError::Corrupt { path: error_path, reason: error.to_string() };
    opened.await.map_err(corrupt_error)?
}
