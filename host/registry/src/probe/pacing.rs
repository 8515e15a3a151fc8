//! Finds out when a probe only waits for its target, so that another may start.
//!
//! The timer runs in the probe's own task. On overloaded threads it is as late as the probes are, so new
//! probes start no faster than the threads can serve them. A probe may also compute long after its
//! response, so none counts as waiting while the calls of its check queue for the CPU.
//!
//! Probes have two limits: thousands may wait for their targets, but only few may be *busy*, and so need the
//! CPU. Because the executor reports when a probe only waits, the queue of probes forms in the naming state,
//! where it is fair and no timeout runs.

use futures_util::future::BoxFuture;
use muster_wasm::PluginHost;
use std::time::Duration;
use tokio::time::sleep;

/// Time after which an unfinished probe is taken to be waiting.
const BUSY_TIME: Duration = Duration::from_millis(5);
/// Maximum interval between looks at a shortage of CPU. Frequent ones would add to it.
const SHORTAGE_INTERVAL: Duration = Duration::from_millis(100);

/// Runs a `probe` of the named `check`, and `on_idle` once it is waiting.
pub(crate) async fn run<T>(
    plugins: &PluginHost,
    check: &str,
    mut probe: BoxFuture<'_, T>,
    on_idle: impl Future<Output = ()>,
) -> T {
    let idle = async {
        sleep(BUSY_TIME).await;
        let mut interval = BUSY_TIME;
        while plugins.check_is_short_of_cpu(check) {
            sleep(interval).await;
            interval = SHORTAGE_INTERVAL.min(4 * interval);
        }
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
