//! Ends a runaway script before the sandbox does, which could not name the line.

use crate::ScriptResult;
use rhai::{Dynamic, Engine};
use std::cell::Cell;
use std::time::{Duration, Instant};

const MAX_OPERATIONS: u64 = 100_000;
/// Maximum time outside network calls, for scripts whose operations are slow.
const MAX_BUSY_TIME: Duration = Duration::from_millis(100);
/// The clock is read once in this many operations, so a short script never reads it.
const OPERATIONS_PER_READING: u64 = 128;
/// Half of the manifest's limit, in pages of 64 KiB. The host discards an instance that has grown beyond it.
const MAX_MEMORY_PAGES: usize = 256;

thread_local! {
    static LAST_READING: Cell<Option<Instant>> = const { Cell::new(None) };
    static BUSY_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

pub(crate) fn register(engine: &mut Engine) {
    engine
        .set_max_call_levels(16)
        .set_max_expr_depths(64, 32)
        .set_max_string_size(1 << 20)
        .set_max_array_size(1 << 17)
        .set_max_map_size(1 << 15)
        .register_fn("sleep", |_: i64| refuse_sleep())
        .register_fn("sleep", |_: f64| refuse_sleep())
        .on_progress(|operations| exceeded_limit(operations).map(Dynamic::from));
}

/// The target would be blamed for the lost time.
fn refuse_sleep() -> ScriptResult<()> {
    Err("a script cannot sleep".into())
}

/// Starts the accounting for a probe.
pub(crate) fn reset() {
    LAST_READING.set(None);
    BUSY_TIME.set(Duration::ZERO);
}

/// Runs a network call, whose duration does not count.
pub(crate) fn waiting<T>(call: impl FnOnce() -> T) -> T {
    LAST_READING.set(None);
    call()
}

#[allow(clippy::disallowed_methods, reason = "a plugin has no `Clock`")]
fn exceeded_limit(operations: u64) -> Option<&'static str> {
    if operations.is_multiple_of(OPERATIONS_PER_READING) {
        let now = Instant::now();
        BUSY_TIME.set(BUSY_TIME.get() + (now - LAST_READING.replace(Some(now)).unwrap_or(now)));
    }
    if operations > MAX_OPERATIONS || BUSY_TIME.get() > MAX_BUSY_TIME {
        return Some("the script runs too long");
    }
    (std::arch::wasm32::memory_size::<0>() > MAX_MEMORY_PAGES).then_some("the script uses too much memory")
}
