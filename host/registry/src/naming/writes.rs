//! Commits the background writes of the naming state, one batch of each kind at a time.

use super::{NamingHandle, WriteSignals};
use futures_util::future::join_all;
use muster_base::clock::Clock;
use muster_base::log_limit::LogLimit;
use muster_base::tasks::Tasks;
use muster_core::naming::{BackgroundWrite, GroupRole, WriteKind};
use muster_raft::{AuditContext, Store};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

/// Minimum time between two batches. In an outage, thousands of transitions would otherwise be a write each.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);
/// The pause after a batch has failed.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Starts the executors.
pub fn start_writes(
    tasks: &Tasks,
    signals: &WriteSignals,
    naming: &NamingHandle,
    store: &Store,
    clock: &Clock,
) {
    for kind in WriteKind::ALL {
        let signals = signals.clone();
        let executor =
            WriteExecutor { kind, naming: naming.clone(), store: store.clone(), clock: clock.clone() };
        tasks.spawn(kind.as_str(), |stop| async move {
            stop.run_until_cancelled(Box::pin(executor.run(&signals[kind as usize]))).await;
            Ok(())
        });
    }
}

struct WriteExecutor {
    kind: WriteKind,
    naming: NamingHandle,
    store: Store,
    clock: Clock,
}

impl WriteExecutor {
    async fn run(&self, due: &Notify) {
        let kind = self.kind;
        loop {
            let role = self.role();
            let Ok(batch) = self.naming.step(move |naming, now| naming.take_writes(now, kind, role)).await
            else {
                sleep(RETRY_DELAY).await;
                continue;
            };
            if batch.is_empty() {
                // The state may have more rows to look at, and then wakes this task at once.
                tokio::task::yield_now().await;
                due.notified().await;
                continue;
            }
            let started_at = Instant::now();
            let outcomes = join_all(batch.into_iter().map(|write| self.commit(write))).await;
            let is_committed = outcomes.into_iter().all(|is_committed| is_committed);
            self.naming
                .step_eventually(move |naming, now| naming.finish_writes(now, kind, is_committed))
                .await;
            sleep_until(if is_committed {
                started_at + BATCH_INTERVAL
            } else {
                Instant::now() + RETRY_DELAY
            })
            .await;
        }
    }

    fn role(&self) -> GroupRole {
        GroupRole {
            is_leader: self.store.status().leader.is_some_and(|leader| leader.id == self.store.node_id()),
        }
    }

    /// Returns whether this member has applied the write. The naming state learns its effect from the rows.
    async fn commit(&self, BackgroundWrite { command, transitions }: BackgroundWrite) -> bool {
        static LOG_LIMIT: LogLimit = LogLimit::new();
        let written = self.store.propose(command);
        let result = match AuditContext::for_health_checks(transitions, self.clock.date()) {
            Some(audit) => audit.scope(written).await,
            None => written.await,
        };
        let Err(error) = result else { return true };
        if let Some(skipped) = LOG_LIMIT.admit() {
            let error = &error as &dyn std::error::Error;
            tracing::warn!(kind = self.kind.as_str(), error, skipped, "durable write failed; retrying");
        }
        false
    }
}
