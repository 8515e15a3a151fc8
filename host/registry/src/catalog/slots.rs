//! Global and per-caller concurrency limits for work that runs outside the serving threads.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How long a request waits for a slot.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// No slot became free in time.
#[derive(Debug, thiserror::Error)]
#[error(
    "too many searches or long lists of services are in progress; finish reading earlier ones, or try again later"
)]
pub(crate) struct Busy;

/// A fixed number of slots. A caller at its limit waits in its own queue, so it does not delay others.
#[derive(Debug)]
pub(super) struct Slots {
    all: Arc<Semaphore>,
    per_caller: usize,
    callers: Mutex<HashMap<String, Weak<Semaphore>>>,
}

/// An acquired slot, released on drop.
#[derive(Debug)]
pub(crate) struct Slot {
    _permits: [OwnedSemaphorePermit; 2],
}

impl Slots {
    pub(super) fn new(total: usize, per_caller: usize) -> Self {
        Self { all: Arc::new(Semaphore::new(total)), per_caller, callers: Mutex::default() }
    }

    pub(super) async fn acquire(&self, caller: &str) -> Result<Slot, Busy> {
        let own = self.share_of(caller);
        let both =
            async { Some([own.acquire_owned().await.ok()?, self.all.clone().acquire_owned().await.ok()?]) };
        let permits = tokio::time::timeout(MAX_WAIT, both).await.ok().flatten().ok_or(Busy)?;
        Ok(Slot { _permits: permits })
    }

    fn share_of(&self, caller: &str) -> Arc<Semaphore> {
        let mut callers = self.callers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(share) = callers.get(caller).and_then(Weak::upgrade) {
            return share;
        }
        callers.retain(|_, share| share.strong_count() > 0);
        let share = Arc::new(Semaphore::new(self.per_caller));
        callers.insert(caller.to_owned(), Arc::downgrade(&share));
        share
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[tokio::test]
    async fn a_caller_with_its_share_waits_and_others_do_not() {
        let slots = Slots::new(2, 1);
        let first = slots.acquire("a").await.unwrap();
        let mut second = Box::pin(slots.acquire("a"));
        assert!((&mut second).now_or_never().is_none());
        let _other = slots.acquire("b").now_or_never().unwrap().unwrap();
        assert!(slots.acquire("c").now_or_never().is_none(), "all are taken");
        drop(first);
        second.await.unwrap();
    }
}
