//! Routes WASI clocks and random bytes through the tape.

use super::json::{Never, TraceBytes, TraceValue};
use super::record_replay::{HostCallSource, TraceTape};
use crate::clock_random::{MonotonicClock, RandomBytes, WallClock, monotonic_time, nanos, random, wall_time};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use wasmtime_wasi::WasiCtxBuilder;

/// The tape of the call that an instance is serving. A reused instance must read the date of that call.
#[derive(Clone)]
pub(crate) struct CurrentTape(Arc<Mutex<TraceTape>>);

impl CurrentTape {
    pub(crate) fn new(tape: &TraceTape) -> Self {
        Self(Arc::new(Mutex::new(tape.clone())))
    }

    pub(crate) fn set(&self, tape: &TraceTape) {
        *self.0.lock() = tape.clone();
    }

    fn get(&self) -> TraceTape {
        self.0.lock().clone()
    }
}

/// Returns the replayed result, or calls the host. A diverged call gets `fallback`: it cannot be aborted from
/// here, but its next other host call aborts it.
fn via_tape<T: TraceValue>(
    tape: &TraceTape,
    call: &'static str,
    input: Value,
    live: impl FnOnce() -> T,
    fallback: T,
) -> T {
    let started = Instant::now();
    match tape.begin_step::<Result<T, Never>>(call, |_| input) {
        Ok(HostCallSource::Replayed(Ok(result))) => result,
        Ok(HostCallSource::Live(pending)) => {
            let result = Ok::<_, Never>(live());
            tape.end_step(&pending, &result, started.elapsed());
            let Ok(result) = result;
            result
        }
        Err(_) => fallback,
    }
}

/// Installs clocks and random sources that go through the tape.
pub(crate) fn install_taped_sources(builder: &mut WasiCtxBuilder, current: &CurrentTape) {
    let elapsed = monotonic_time();
    let tape = &current.get();
    let wall = current.clone();
    let monotonic = tape.clone();
    let wall = move || {
        let now = || nanos(wall_time());
        Duration::from_nanos(via_tape(&wall.get(), "wasi.wall-clock", Value::Null, now, 0))
    };
    let monotonic = move || via_tape(&monotonic, "wasi.monotonic-clock", Value::Null, elapsed, 0);
    builder
        .wall_clock(WallClock(wall))
        .monotonic_clock(MonotonicClock(monotonic))
        .secure_random(RandomBytes(bytes(tape, "wasi.random")))
        .insecure_random(RandomBytes(bytes(tape, "wasi.insecure-random")))
        .insecure_random_seed(tape.seed());
}

/// Returns one of the two random sources.
fn bytes(tape: &TraceTape, call: &'static str) -> impl FnMut(&mut [u8]) + Send + 'static {
    let tape = tape.clone();
    move |bytes| {
        let length = bytes.len();
        let live = || {
            let mut fresh = vec![0; length];
            random(&mut fresh);
            TraceBytes(fresh)
        };
        let recorded = via_tape(&tape, call, json!({"length": length}), live, TraceBytes(vec![0; length]));
        // An edited trace may contain fewer bytes.
        bytes.fill(0);
        let len = length.min(recorded.0.len());
        bytes[..len].copy_from_slice(&recorded.0[..len]);
    }
}
