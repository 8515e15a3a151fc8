//! Syncs the commit index of an idle log.
//!
//! Applied rows are not synced. After a crash, a member applies its log again up to the stored commit index,
//! and serves the result even without a quorum. Each append stores that index, so only the last entries
//! before a pause need a sync of their own. Without it, the first member back from a power cut would undo
//! them.

use crate::store::StoreInner;
use crate::types::LogId;
use std::sync::Weak;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// An applied entry waits one or two intervals for an append. The manual promises at most a second.
const INTERVAL: Duration = Duration::from_millis(450);

/// Runs until the store is shut down. It is a task of its own, because a sync can hang.
pub(super) async fn run(inner: Weak<StoreInner>) {
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut applied_before: Option<LogId> = None;
    loop {
        ticks.tick().await;
        let Some(engine) = inner.upgrade().map(|inner| inner.engine.load_full()) else { return };
        let applied = {
            let metrics = engine.metrics.borrow();
            // A sole voter applies its whole log after a crash.
            let has_other_voters = metrics.membership_config.voter_ids().any(|id| id != metrics.id);
            metrics.last_applied.filter(|_| has_other_voters && metrics.running_state.is_ok())
        };
        let log = &engine.elections.log;
        let is_overdue = applied_before.is_some_and(|id| !log.records_commit(id.index));
        if is_overdue && let Some(applied) = applied {
            log.sync_commit(applied).await;
        }
        applied_before = applied;
    }
}
