//! Shares an expensive result between the requests that need it.

use crate::http::error::ApiError;
use muster_base::clock::Clock;
use muster_core::Millis;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Mutex;

/// A result is reused for this many times as long as its computation took, up to [`MAX_TTL`]. So a small
/// registry is shown as it is, and a large one takes a small share of one core.
const TTL_FACTOR: u64 = 20;
const MAX_TTL: Millis = Millis::from_secs(15);

/// A result, and when it was completed.
type Entry<T> = Option<(Millis, Arc<T>)>;

/// A cache of one result, which is computed on a blocking thread, and never twice at a time.
pub struct SharedResult<T> {
    entry: Arc<Mutex<Entry<T>>>,
    cost: Cost,
}

/// The time that was spent on the current result, in milliseconds.
#[derive(Clone, Default)]
pub(super) struct Cost(Arc<AtomicU64>);

impl Cost {
    /// Runs `work` and adds its duration, so that the result is reused for longer.
    pub(super) fn measure<R>(&self, clock: &Clock, work: impl FnOnce() -> R) -> R {
        let started_at = clock.now();
        let result = work();
        self.0.fetch_add(clock.now().since(started_at).0, Ordering::Relaxed);
        result
    }

    fn ttl(&self) -> Millis {
        Millis(self.0.load(Ordering::Relaxed).saturating_mul(TTL_FACTOR)).min(MAX_TTL)
    }
}

impl<T> Default for SharedResult<T> {
    fn default() -> Self {
        Self { entry: Arc::default(), cost: Cost::default() }
    }
}

impl<T: Send + Sync + 'static> SharedResult<T> {
    /// Returns the account for the parts of a result that are computed on demand.
    pub(super) fn cost(&self) -> Cost {
        self.cost.clone()
    }

    /// Returns the result. If it has expired, `prepare` gathers the inputs and returns the computation.
    ///
    /// # Errors
    /// Fails if `prepare` does, or the node is shutting down.
    pub async fn get<F: FnOnce() -> T + Send + 'static>(
        &self,
        clock: &Clock,
        prepare: impl Future<Output = Result<F, ApiError>>,
    ) -> Result<Arc<T>, ApiError> {
        let asked_at = clock.now();
        let mut entry = self.entry.clone().lock_owned().await;
        let cost = self.cost();
        if let Some((_, result)) = entry.as_ref().filter(|(done_at, _)| asked_at < *done_at + cost.ttl()) {
            return Ok(result.clone());
        }
        let compute = prepare.await?;
        let clock = clock.clone();
        // The thread keeps the lock, so that a cancelled request does not start another computation.
        let task = tokio::task::spawn_blocking(move || {
            cost.0.store(0, Ordering::Relaxed);
            let result = cost.measure(&clock, || {
                *entry = None;
                Arc::new(compute())
            });
            *entry = Some((clock.now(), result.clone()));
            result
        });
        task.await.map_err(|error| ApiError::internal(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::ready;

    #[tokio::test]
    async fn the_cost_so_far_decides_whether_a_result_is_reused() {
        let clock = Clock::system();
        let shared = SharedResult::default();
        let get = async |value: u8| *shared.get(&clock, ready(Ok(move || value))).await.unwrap();
        assert_eq!(get(1).await, 1);
        shared.cost().0.store(u64::MAX, Ordering::Relaxed);
        assert_eq!(shared.cost().ttl(), MAX_TTL);
        assert_eq!(get(2).await, 1);
        shared.cost().0.store(0, Ordering::Relaxed);
        assert_eq!(get(3).await, 3);
    }
}
