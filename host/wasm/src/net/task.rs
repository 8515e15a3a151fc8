//! Runs TLS and DNS outside the guest's fiber, whose stack is too small for them (pitfall 9 in
//! `host/wasm/README.md`).

use crate::call_clock;
use tokio::task::JoinSet;

/// Starts `work` in a task that is aborted when the returned future is dropped. Yields `None` if it panicked.
pub(crate) fn on_task<F>(work: F) -> impl Future<Output = Option<F::Output>>
where
    F: Future<Output: Send> + Send + 'static,
{
    let mut task = JoinSet::new();
    task.spawn(call_clock::track(work));
    async move { task.join_next().await?.ok().map(|(output, _hold)| output) }
}
