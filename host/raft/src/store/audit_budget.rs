//! Trims the audit logs on the leader, so that one user's changes do not evict those of the others.

use crate::store::{Store, StoreInner};
use muster_core::access::audit::AuditLogKind;
use muster_core::persist::{AuditUsage, Command, Row, range_key};
use std::error::Error;
use std::sync::Weak;
use std::time::Duration;

/// Interval between length checks. Appending itself evicts the oldest entry once a log is 5,000 entries over
/// the budget.
const INTERVAL: Duration = Duration::from_millis(250);
/// Delay after a failed trim.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// Entries that are read at a time.
const PAGE_ENTRIES: usize = 1_000;

/// Runs until the store is shut down.
pub(super) async fn run(inner: Weak<StoreInner>) {
    let mut delay = INTERVAL;
    loop {
        tokio::time::sleep(delay).await;
        delay = INTERVAL;
        let Some(store) = inner.upgrade().map(Store) else { return };
        if !store.0.engine.load().metrics.borrow().state.is_leader() {
            continue;
        }
        for log_kind in [AuditLogKind::Changes, AuditLogKind::Health] {
            if let Err(error) = store.trim_audit(log_kind).await {
                tracing::debug!(error, "failed to trim the audit log; retrying");
                delay = RETRY_DELAY;
            }
        }
    }
}

impl Store {
    async fn trim_audit(&self, log_kind: AuditLogKind) -> Result<(), Box<dyn Error + Send + Sync>> {
        let budget = self.0.context.options.audit_entries;
        let Some(Row::AuditRange(range)) = self.get(&range_key(log_kind)).await? else { return Ok(()) };
        if range.next - range.first <= budget {
            return Ok(());
        }
        let mut usage = AuditUsage::new(log_kind);
        let mut before = range.next;
        loop {
            let page = self.audit_entries_before(log_kind, before, PAGE_ENTRIES).await?;
            let Some((oldest, _)) = page.last() else { break };
            before = *oldest;
            page.iter().for_each(|(number, entry)| usage.add_older(*number, entry));
        }
        self.propose(Command::TrimAudit(usage.trim_to(budget - budget / 10))).await?;
        Ok(())
    }
}
