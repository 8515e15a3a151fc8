//! Ends a runaway script before the sandbox does, which could not name the line.

use crate::{PROBE, ScriptResult};
use muster_sdk::health_check::{HostNet, Net};
use rhai::{Dynamic, Engine};
use std::time::Duration;

const MAX_OPERATIONS: u64 = 200_000;
/// The most that a guard adds to an operator: an argument, its own call, and that of the operator.
const OPERATIONS_PER_GUARD: u64 = 3;
/// For scripts whose operations are slow. Waiting for the network or for a busy machine does not count.
const MAX_CPU_TIME: Duration = Duration::from_millis(200);
/// The CPU time is read once in this many operations, so a short script never reads it.
const OPERATIONS_PER_READING: u64 = 128;
/// Maximum number of bytes that one read returns. Source: `body` in the manifest.
pub(crate) const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// Half of the manifest's limit, in pages of 64 KiB. The host discards an instance that has grown beyond it.
const MAX_MEMORY_PAGES: usize = 512;

pub(crate) fn register(engine: &mut Engine) {
    engine
        // Scripts have 16 levels. A guarded operator needs up to two more.
        .set_max_call_levels(18)
        .set_max_expr_depths(64, 32)
        // Invalid UTF-8 grows when a response is decoded.
        .set_max_string_size(3 * MAX_RESPONSE_BYTES)
        .set_max_array_size(MAX_RESPONSE_BYTES)
        .set_max_map_size(1 << 18)
        .register_fn("sleep", |_: i64| refuse_sleep())
        .register_fn("sleep", |_: f64| refuse_sleep())
        .on_progress(|operations| exceeded_limit(operations).map(Dynamic::from));
}

/// The target would be blamed for the lost time.
fn refuse_sleep() -> ScriptResult<()> {
    Err("a script cannot sleep".into())
}

/// Keeps a guard that only warns from using up the script's operations.
pub(crate) fn exempt_guard() {
    PROBE.with_borrow_mut(|probe| probe.exempt_operations += OPERATIONS_PER_GUARD);
}

fn exceeded_limit(operations: u64) -> Option<&'static str> {
    let is_out_of_time =
        operations.is_multiple_of(OPERATIONS_PER_READING) && HostNet.cpu_time() > MAX_CPU_TIME;
    let excess = operations.saturating_sub(MAX_OPERATIONS);
    let is_out_of_operations = excess > 0 && excess > PROBE.with_borrow(|probe| probe.exempt_operations);
    if is_out_of_operations || is_out_of_time {
        return Some("the script runs too long");
    }
    (std::arch::wasm32::memory_size::<0>() > MAX_MEMORY_PAGES).then_some("the script uses too much memory")
}
