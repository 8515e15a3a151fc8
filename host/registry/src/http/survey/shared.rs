//! Shares an expensive result between the requests that need it.

use crate::http::error::ApiError;
use muster_base::clock::Clock;
use muster_core::Millis;
use std::sync::Arc;
use tokio::sync::Mutex;

/// A result is reused for this many times as long as its computation took, up to [`MAX_TTL`]. So a small
/// registry is shown as it is, and a large one takes a small share of one core.
const TTL_FACTOR: u64 = 20;
const MAX_TTL: Millis = Millis::from_secs(5);

/// A result, and when it expires.
type Entry<T> = Option<(Millis, Arc<T>)>;

/// A cache of one result, which is computed on a blocking thread, and never twice at a time.
pub struct SharedResult<T>(Arc<Mutex<Entry<T>>>);

impl<T> Default for SharedResult<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T: Send + Sync + 'static> SharedResult<T> {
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
        let mut entry = self.0.clone().lock_owned().await;
        if let Some((_, result)) = entry.as_ref().filter(|(expiry, _)| asked_at < *expiry) {
            return Ok(result.clone());
        }
        let compute = prepare.await?;
        let clock = clock.clone();
        // The thread keeps the lock, so that a cancelled request does not start another computation.
        let task = tokio::task::spawn_blocking(move || {
            let started_at = clock.now();
            *entry = None;
            let result = Arc::new(compute());
            let ttl = Millis(clock.now().since(started_at).0 * TTL_FACTOR).min(MAX_TTL);
            *entry = Some((clock.now() + ttl, result.clone()));
            result
        });
        task.await.map_err(|error| ApiError::internal(&error))
    }
}
