//! Global and per-caller concurrency limits for work that runs outside the serving threads.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How long a request waits for a slot.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// No slot became free in time.
#[derive(Debug, thiserror::Error)]
#[error(
    "too many searches or long lists of services are in progress; finish reading earlier ones, or try again later"
)]
pub(crate) struct SlotsBusy;

/// A fixed number of slots. A caller at its limit waits in its own queue, so it does not delay others.
#[derive(Debug)]
pub(super) struct SlotPool {
    global: Arc<Semaphore>,
    per_caller: usize,
    callers: Mutex<HashMap<String, Weak<Semaphore>>>,
}

/// An acquired slot, released on drop.
#[derive(Debug)]
pub(crate) struct SlotPermit {
    _permits: [OwnedSemaphorePermit; 2],
}

impl SlotPool {
    pub(super) fn new(total: usize, per_caller: usize) -> Self {
        Self { global: Arc::new(Semaphore::new(total)), per_caller, callers: Mutex::default() }
    }

    pub(super) async fn acquire(&self, caller: &str) -> Result<SlotPermit, SlotsBusy> {
        let caller_semaphore = self.semaphore_for(caller);
        let acquire_both = async {
            Some([
                caller_semaphore.acquire_owned().await.ok()?,
                self.global.clone().acquire_owned().await.ok()?,
            ])
        };
        let permits = tokio::time::timeout(MAX_WAIT, acquire_both).await.ok().flatten().ok_or(SlotsBusy)?;
        Ok(SlotPermit { _permits: permits })
    }

    fn semaphore_for(&self, caller: &str) -> Arc<Semaphore> {
        let mut callers = self.callers.lock();
        if let Some(semaphore) = callers.get(caller).and_then(Weak::upgrade) {
            return semaphore;
        }
        callers.retain(|_, semaphore| semaphore.strong_count() > 0);
        let semaphore = Arc::new(Semaphore::new(self.per_caller));
        callers.insert(caller.to_owned(), Arc::downgrade(&semaphore));
        semaphore
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[tokio::test]
    async fn caller_at_its_limit_does_not_block_others() {
        let slots = SlotPool::new(2, 1);
        let first = slots.acquire("a").await.unwrap();
        let mut second = Box::pin(slots.acquire("a"));
        assert!((&mut second).now_or_never().is_none());
        let _other = slots.acquire("b").now_or_never().unwrap().unwrap();
        assert!(slots.acquire("c").now_or_never().is_none(), "all are taken");
        drop(first);
        second.await.unwrap();
    }
}
