//! Waiting for what a server does in its own time.

use anyhow::Context;
use std::time::Duration;
use tokio::time::sleep;

/// How often it is looked for what is awaited. Part of every time that is measured by looking.
const LOOK_EVERY: Duration = Duration::from_millis(1);
/// What is awaited comes by then, or the benchmark fails.
const PATIENCE: Duration = Duration::from_secs(300);

/// Waits until `look` says yes.
///
/// # Errors
/// Those of `look`; or it never does.
pub(crate) async fn eventually(
    what: &str,
    mut look: impl AsyncFnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let looking = async {
        while !look().await? {
            sleep(LOOK_EVERY).await;
        }
        Ok(())
    };
    tokio::time::timeout(PATIENCE, looking).await.with_context(|| format!("not in time: {what}"))?
}
