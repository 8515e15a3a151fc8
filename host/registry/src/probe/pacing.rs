//! Finds out when a probe only waits for its target, so that another may start.
//!
//! The timer runs in the probe's own task. On overloaded threads it is as late as the probes are, so new
//! probes start no faster than the threads can serve them, and none times out because of the others.

use futures_util::future::BoxFuture;
use muster_wasm::PluginHost;
use std::time::Duration;
use tokio::time::sleep;

/// Time after which an unfinished probe is taken to be waiting.
const BUSY_TIME: Duration = Duration::from_millis(5);

/// Runs a `probe` of the named `check`, and `on_idle` once it is waiting.
pub(crate) async fn run<T>(
    plugins: &PluginHost,
    check: &str,
    mut probe: BoxFuture<'_, T>,
    on_idle: impl Future<Output = ()>,
) -> T {
    let idle = async {
        sleep(BUSY_TIME).await;
        // Some checks wait inside a plugin instance. More of them would find none, and be inconclusive.
        while !plugins.has_spare_capacity() && plugins.check_uses_instances(check) {
            sleep(BUSY_TIME).await;
        }
        on_idle.await;
    };
    tokio::select! {
        biased;
        result = &mut probe => return result,
        () = idle => {}
    }
    probe.await
}
