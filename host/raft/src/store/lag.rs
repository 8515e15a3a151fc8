//! Detects that this member is stuck behind the others; [`muster_core::cluster::lag`] has the rule.
//!
//! Every member exchanges its progress with every other, outside Raft. Both the request and the response carry
//! it, so a member learns that it is behind over any link that works in either direction.

use crate::consensus::network::{RaftRequest, RaftResponse};
use crate::consensus::peer_progress::ProgressReport;
use crate::store::{Store, StoreInner};
use futures_util::future::join_all;
use muster_core::Millis;
use muster_core::cluster::lag::{Lag, LagTracker, Observation};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Exchanges per [`RaftOptions::stall_timeout`](crate::RaftOptions::stall_timeout).
const ROUNDS_PER_TIMEOUT: u32 = 20;

/// This member is behind the others and makes no progress.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is stuck at log entry {applied} of {committed} {cause}")]
pub struct Stall {
    /// Whether it serves on or has withdrawn.
    pub lag: Lag,
    applied: u64,
    committed: u64,
    cause: StallCause,
}

/// Worded for clients, who may see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum StallCause {
    #[error("because its disk is full (add space, or rebuild it)")]
    DiskFull,
    #[error("because its storage fails (see its log)")]
    Storage,
    #[error("because it does not hear from the leader (check the network between the members)")]
    NoLeader,
    #[error("although it hears from the leader (check its disk, its log and the network)")]
    Unknown,
}

/// Runs until the store is shut down.
pub(super) async fn watch(inner: Weak<StoreInner>, stall_timeout: Duration) {
    let millis = |time: Duration| Millis(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
    let interval = stall_timeout / ROUNDS_PER_TIMEOUT;
    let (mut tracker, mut running_time) = (LagTracker::new(Millis(0), millis(stall_timeout)), Duration::ZERO);
    loop {
        let started_at = Instant::now();
        sleep(interval).await;
        let Some(store) = inner.upgrade().map(Store) else { return };
        store.exchange_progress(interval).await;
        // A process that was paused had no chance to make progress.
        running_time += started_at.elapsed().min(interval * 4);
        let seen = store.0.context.node_state.peer_progress().take(store.status().last_applied.unwrap_or(0));
        store.set_lag(tracker.observe(millis(running_time), seen), seen);
    }
}

impl Store {
    /// Returns why this member is stuck behind the others, if it is.
    pub fn stall(&self) -> Option<Arc<Stall>> {
        self.0.stall.load_full()
    }

    /// Returns whether this member is stuck, and leaves its clients to the others.
    pub fn is_withdrawn(&self) -> bool {
        self.0.stall.load().as_ref().is_some_and(|stall| stall.lag == Lag::Withdrawn)
    }

    /// Sets whether the node takes clients. A stuck member withdraws only in favour of one that does.
    pub fn set_ready(&self, is_ready: bool) {
        self.0.is_ready.store(is_ready, Ordering::Release);
    }

    pub(super) fn progress_report(&self) -> ProgressReport {
        let status = self.status();
        let is_ready = self.0.is_ready.load(Ordering::Acquire);
        ProgressReport {
            applied: status.last_applied.unwrap_or(0),
            is_current: is_ready && status.leader.is_some() && self.stall().is_none(),
        }
    }

    async fn exchange_progress(&self, timeout: Duration) {
        let (status, context) = (self.status(), &self.0.context);
        // An older release that has not seen a term yet would take the request for a leader's heartbeat.
        if status.last_applied.is_none() {
            return;
        }
        let (progress, leader) = (Some(self.progress_report()), status.leader.map(|leader| leader.id));
        let exchange = |id| async move {
            let response =
                context.network.request(id, RaftRequest::Heartbeat { term: 0, progress }, timeout).await;
            if let Ok(RaftResponse::Heartbeat(report)) = response {
                // Older releases do not say whether they are current, but a leader is.
                let is_current = report.is_current.unwrap_or(leader == Some(id));
                let report = ProgressReport { applied: report.applied.unwrap_or(0), is_current };
                context.node_state.peer_progress().record_report(report);
            }
        };
        let others = status.members.iter().map(|member| member.id).filter(|id| *id != status.node_id);
        join_all(others.map(exchange)).await;
    }

    fn set_lag(&self, lag: Lag, seen: Observation) {
        let stall = (lag != Lag::None).then(|| {
            Arc::new(Stall {
                lag,
                applied: seen.applied,
                committed: seen.peer_applied,
                cause: self.stall_cause(),
            })
        });
        let previous = self.0.stall.swap(stall.clone()).map_or(Lag::None, |stall| stall.lag);
        match stall {
            _ if lag == previous => {}
            None => tracing::info!(applied = seen.applied, "this member has caught up with the others"),
            Some(reason) if lag == Lag::Withdrawn => {
                tracing::error!(%reason, "this member is stale; sending its clients to the others");
            }
            Some(reason) => {
                tracing::warn!(%reason, "this member is stale, but serves on for lack of another")
            }
        }
    }

    fn stall_cause(&self) -> StallCause {
        let node_state = &self.0.context.node_state;
        if node_state.is_low_on_space() || node_state.has_declined_data() {
            StallCause::DiskFull
        } else if self.0.fault.load().is_some() || self.ensure_intact().is_err() {
            StallCause::Storage
        } else if self.status().leader.is_none() {
            StallCause::NoLeader
        } else {
            StallCause::Unknown
        }
    }
}
