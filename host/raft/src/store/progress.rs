//! Exchanges progress with the other members, which is an input of [`muster_core::cluster::fitness`].
//!
//! Every member exchanges its progress with every other, outside Raft. Both the request and the response
//! carry it, so a member learns that it is behind over any link that works in either direction.

use crate::consensus::network::{RaftRequest, RaftResponse};
use crate::consensus::peer_progress::{LostQuorum, ProgressReport};
use crate::storage::log_store::MAX_DISK_STALL;
use crate::store::status::RaftRole;
use crate::store::{Store, StoreInner};
use futures_util::future::{BoxFuture, join_all};
use muster_core::cluster::fitness::Fitness;
use muster_core::cluster::lag::Lag;
use std::sync::Weak;
use std::time::Duration;
use tokio::time::sleep;

/// Interval between exchanges, and the timeout of each.
const EXCHANGE_INTERVAL: Duration = Duration::from_millis(500);

/// Why a member is behind the others. Worded for clients, who may see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LagCause {
    /// The entries do not fit.
    #[error("its disk is full (add space, or rebuild it)")]
    DiskFull,
    /// A write takes seconds.
    #[error("its disk hangs or takes seconds for a write (check the disk)")]
    DiskStalled,
    /// Writes fail.
    #[error("its storage fails (see its log)")]
    Storage,
    /// No entries arrive.
    #[error("it does not hear from the leader (check the network between the members)")]
    NoLeader,
    /// None of these.
    #[error("it does not keep up with the leader (check its disk, its log and the network)")]
    Unknown,
}

/// Runs until the store is shut down.
pub(super) async fn exchange_periodically(inner: Weak<StoreInner>) {
    loop {
        sleep(EXCHANGE_INTERVAL).await;
        let Some(store) = inner.upgrade().map(Store) else { return };
        store.exchange_progress().await;
    }
}

impl Store {
    /// Sets the fitness that this member reports to the others.
    pub fn set_fitness(&self, fitness: Fitness) {
        *self.0.fitness.lock() = fitness;
    }

    /// Returns the fitness that was last set.
    pub fn fitness(&self) -> Fitness {
        *self.0.fitness.lock()
    }

    /// Returns whether this member is stale, and leaves its clients to the others.
    pub fn is_out_of_date(&self) -> bool {
        self.fitness().lag() == Lag::Withdrawn
    }

    /// Returns the highest index that another member has applied, and the best of the rest that members have
    /// reported since the last call.
    pub fn take_peer_progress(&self) -> ProgressReport {
        self.0.context.node_state.peer_progress().take()
    }

    pub(super) fn progress_report(&self) -> ProgressReport {
        let status = self.status();
        let applied = status.last_applied.unwrap_or(0);
        let fitness = self.fitness();
        let has_lost_quorum = status.role == RaftRole::Leader && status.leader.is_none();
        let report = LostQuorum { term: status.term, is_disconnected: fitness.is_disconnected };
        ProgressReport {
            applied,
            is_fit: fitness.is_fit(),
            served: if fitness.is_ready() { applied } else { 0 },
            lost_quorum: has_lost_quorum.then_some(report),
        }
    }

    /// Exchanges progress with all other members now.
    pub fn exchange_progress(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let status = self.status();
            let context = &self.0.context;
            let progress = Some(self.progress_report());
            let exchange = |id| async move {
                let request = RaftRequest::Heartbeat { term: 0, progress };
                let response = context.network.request(id, request, EXCHANGE_INTERVAL).await;
                if let Ok(RaftResponse::Heartbeat(report)) = response {
                    let is_fit = report.is_current == Some(true);
                    let applied = report.applied.unwrap_or(0);
                    let report = ProgressReport { applied, is_fit, ..ProgressReport::default() };
                    context.node_state.peer_progress().record_report(report);
                }
            };
            let others = status.members.iter().map(|member| member.id).filter(|id| *id != status.node_id);
            join_all(others.map(exchange)).await;
        })
    }

    /// Returns the most likely reason for this member to be behind.
    pub fn lag_cause(&self) -> LagCause {
        let node_state = &self.0.context.node_state;
        if self.sync_time() > MAX_DISK_STALL {
            LagCause::DiskStalled
        } else if node_state.is_low_on_space() || node_state.has_declined_data() {
            LagCause::DiskFull
        } else if self.0.fault.load().is_some() || self.ensure_intact().is_err() {
            LagCause::Storage
        } else if self.status().leader.is_none() {
            LagCause::NoLeader
        } else {
            LagCause::Unknown
        }
    }
}
