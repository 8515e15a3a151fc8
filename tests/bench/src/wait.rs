//! Deadlines and polling.

use anyhow::Context;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Limit for anything that a server should do promptly. It detects a hang, not a slow machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(300);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Runs `work`, and fails if it hangs.
pub(crate) async fn with_timeout<T>(
    description: &str,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    timeout(TIMEOUT, work).await.with_context(|| format!("timed out waiting for {description}"))?
}

/// Polls `condition` with backoff until it returns true or an error.
pub(crate) async fn eventually(
    description: &str,
    mut condition: impl AsyncFnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    with_timeout(description, async {
        let mut interval = Duration::from_millis(1);
        while !condition().await? {
            sleep(interval).await;
            interval = MAX_POLL_INTERVAL.min(interval * 2);
        }
        Ok(())
    })
    .await
}
