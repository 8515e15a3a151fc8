//! Routes WASI clocks and random bytes through the tape.

use super::json::{Bytes, Never, Word};
use super::record_replay::{Tape, Turn};
use crate::clock_random::{MonotonicClock, RandomBytes, WallClock, nanos, random, wall_time};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::Instant;
use wasmtime_wasi::WasiCtxBuilder;

/// Returns the replayed result, or calls the host. A diverged call gets `fallback`: it cannot be aborted from
/// here, but its next other host call aborts it.
fn through<T: Word>(tape: &Tape, call: &'static str, input: Value, live: impl FnOnce() -> T, lost: T) -> T {
    let began = Instant::now();
    match tape.turn::<Result<T, Never>>(call, |_| input) {
        Ok(Turn::Played(Ok(answer))) => answer,
        Ok(Turn::Live(pending)) => {
            let answer = Ok::<_, Never>(live());
            tape.done(&pending, &answer, began.elapsed());
            match answer {
                Ok(answer) => answer,
                Err(never) => match never {},
            }
        }
        Ok(Turn::Played(Err(never))) => match never {},
        Err(_) => lost,
    }
}

/// Installs clocks and random sources that go through the tape.
pub(crate) fn taped(builder: &mut WasiCtxBuilder, tape: &Tape) {
    let began = Instant::now();
    let (wall, monotonic) = (tape.clone(), tape.clone());
    let wall = move || {
        let now = || nanos(wall_time());
        Duration::from_nanos(through(&wall, "wasi.wall-clock", Value::Null, now, 0))
    };
    let monotonic =
        move || through(&monotonic, "wasi.monotonic-clock", Value::Null, || nanos(began.elapsed()), 0);
    builder
        .wall_clock(WallClock(wall))
        .monotonic_clock(MonotonicClock(monotonic))
        .secure_random(RandomBytes(bytes(tape, "wasi.random")))
        .insecure_random(RandomBytes(bytes(tape, "wasi.insecure-random")))
        .insecure_random_seed(tape.seed());
}

/// Returns one of the two random sources.
fn bytes(tape: &Tape, call: &'static str) -> impl FnMut(&mut [u8]) + Send + 'static {
    let tape = tape.clone();
    move |bytes| {
        let length = bytes.len();
        let live = || {
            let mut fresh = vec![0; length];
            random(&mut fresh);
            Bytes(fresh)
        };
        let got = through(&tape, call, json!({"length": length}), live, Bytes(vec![0; length]));
        // An edited trace may contain fewer bytes.
        bytes.fill(0);
        let most = length.min(got.0.len());
        bytes[..most].copy_from_slice(&got.0[..most]);
    }
}
