//! Keeps a member that is behind from moving a listener to older content.
//!
//! A client reports only an MD5, which does not tell whether its content is older or newer than this
//! member's. But that content was committed before the client arrived. So once a read barrier that began
//! after the arrival has passed, this member has that content or a newer one. The member's fitness cannot
//! replace the barrier: a member that was frozen, or has a slow disk, is behind for some time before it
//! notices.

use muster_raft::Store;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Mutex;

/// Maximum time that a request waits for a barrier. SDKs abandon a request after 3 s.
const REQUEST_WAIT: Duration = Duration::from_secs(1);

/// The moment at which a client arrived, as the number of the next read barrier.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival(u64);

/// Runs one read barrier at a time, which all waiting clients share.
pub(crate) struct CatchUpBarrier {
    store: Store,
    last_started: AtomicU64,
    last_passed: AtomicU64,
    /// Locked while a barrier runs.
    last_ended: Mutex<u64>,
}

impl CatchUpBarrier {
    pub(crate) fn new(store: Store) -> Self {
        Self { store, last_started: 0.into(), last_passed: 0.into(), last_ended: 0.into() }
    }

    /// Returns the arrival of a client that is here now.
    pub(crate) fn arrival(&self) -> Arrival {
        Arrival(self.last_started.load(Ordering::SeqCst) + 1)
    }

    fn has_passed(&self, arrival: Arrival) -> bool {
        self.last_passed.load(Ordering::SeqCst) >= arrival.0
    }

    /// Returns whether this member has every write that was committed before `arrival`. Returns false if that
    /// cannot be confirmed, as without a quorum.
    pub(crate) async fn confirm(&self, arrival: Arrival) -> bool {
        if self.has_passed(arrival) {
            return true;
        }
        let next = self.arrival();
        let mut last_ended = self.last_ended.lock().await;
        let was_tried_meanwhile = *last_ended >= next.0;
        if !was_tried_meanwhile && !self.has_passed(arrival) {
            let number = self.last_started.fetch_add(1, Ordering::SeqCst) + 1;
            if self.run_barrier().await {
                self.last_passed.store(number, Ordering::SeqCst);
            }
            *last_ended = number;
        }
        self.has_passed(arrival)
    }

    /// Like [`CatchUpBarrier::confirm`], but returns before the client's request times out.
    pub(crate) async fn confirm_for_request(&self, arrival: Arrival) -> bool {
        tokio::time::timeout(REQUEST_WAIT, self.confirm(arrival)).await.unwrap_or(false)
    }

    async fn run_barrier(&self) -> bool {
        let status = self.store.status();
        // A standalone node is never behind, not even while its store fails.
        let is_standalone = matches!(&status.members[..], [only] if only.id == status.node_id);
        is_standalone || (status.leader.is_some() && self.store.read_barrier().await.is_ok())
    }
}
