//! Intercepts a guest's host calls while a call is recorded or replayed.

use super::format::{TraceEnd, TraceStep};
use super::issued_tokens::{self, SentData};
use super::json::{TraceBytes, TraceValue};
use super::simulated_target::{SimulatedTarget, SimulationNotes};
use crate::input::redaction::SecretRedactor;
use parking_lot::Mutex;
use rand::{Rng, SeedableRng, rngs::StdRng};
use serde_json::{Value, json};
use std::{cell::RefCell, collections::BTreeMap, sync::Arc, time::Duration};

/// Maximum number of host calls per trace.
const MAX_STEPS: usize = 20_000;
/// Maximum number of requests to a simulated receiver. A further one times out.
const MAX_SIMULATED_REQUESTS: usize = 64;

const WALL_CLOCK: &str = "wasi.wall-clock";
/// Value of a clock that is not in the trace. Non-zero because Go treats 0 as a broken clock.
const FROZEN_CLOCK_NANOS: u64 = 1_000_000_000;
/// Amount by which a synthetic clock advances on each read in lenient mode.
const CLOCK_STEP_NANOS: u64 = 500_000_000;
/// Maximum number of random bytes synthesized at once.
const MAX_RANDOM_BYTES: usize = 64 << 10;

/// Records or replays host calls. Shared by the imports, the clocks and the caller.
#[derive(Clone)]
pub(crate) struct TraceTape(Arc<Mutex<TapeState>>);

struct TapeState {
    mode: TapeMode,
    steps: Vec<TraceStep>,
    /// Index of the next step to replay.
    position: usize,
    /// Connection numbers by resource handle.
    connections: BTreeMap<u32, u32>,
    opened: u32,
    secrets: SecretRedactor,
    /// The data that was withheld from the recording, to recognise tokens by.
    sent: SentData,
    seed: u128,
    diverged: Option<ReplayDivergence>,
    /// Whether a secret was written to the log or standard error.
    logged_secret: bool,
    /// Number of clock or random reads that the trace had no result for.
    synthesized: u64,
    /// The wall clock where the steps have none, in Unix nanoseconds.
    date: Option<u64>,
    /// Responds instead of the steps.
    target: Option<SimulatedTarget>,
}

#[derive(Clone, PartialEq, Eq)]
enum TapeMode {
    /// The host executes the calls, and nothing is recorded.
    Live,
    /// The host executes the calls.
    Record,
    /// Results come from the trace, and the calls must match it.
    Replay,
    /// Like `Replay`, but the trace has no WASI clock or random calls.
    Script,
    /// Results come from the trace where possible, whatever is called.
    Lenient,
    /// Every HTTP request is recorded, and gets this result. Clocks and random bytes are as in `Script`.
    Simulate(Value),
}

/// The first difference between a replay and its trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayDivergence {
    /// Step number, starting at 1. The number after the last step denotes the end.
    pub step: usize,
    /// The step in the trace.
    pub expected: String,
    /// The plugin's actual step.
    pub found: String,
}

impl std::fmt::Display for ReplayDivergence {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "diverged at step {}: the trace has {}, the plugin produced {}",
            self.step, self.expected, self.found
        )
    }
}

/// Source of a host call's result.
pub(crate) enum HostCallSource<T> {
    /// The host must execute the call and pass the result to [`TraceTape::end_step`].
    Live(PendingTraceStep),
    /// The result from the trace.
    Replayed(T),
}

/// A host call in progress. Holds `None` if it is not recorded.
pub(crate) struct PendingTraceStep(Option<usize>);

impl PendingTraceStep {
    pub(crate) const fn unrecorded() -> Self {
        Self(None)
    }

    pub(crate) const fn is_recorded(&self) -> bool {
        self.0.is_some()
    }
}

/// The recorded call ended during this host call, so the replay ends too.
#[derive(Debug, thiserror::Error)]
#[error("the recorded call ended while waiting here")]
pub(crate) struct RecordedTimeout;

/// The replay diverged from the trace; [`TraceTape::finish`] reports where.
#[derive(Debug, thiserror::Error)]
#[error("the call differs from its trace")]
struct ReplayDiverged;

impl TraceTape {
    pub(crate) fn record(secrets: impl IntoIterator<Item = String>, seed: u128) -> Self {
        Self::new(TapeMode::Record, Vec::new(), SecretRedactor::new(secrets), seed)
    }

    pub(crate) fn live() -> Self {
        Self::new(TapeMode::Live, Vec::new(), SecretRedactor::withheld(false), 0)
    }

    pub(crate) fn replay(steps: Vec<TraceStep>, withheld: bool, seed: u128) -> Self {
        Self::new(TapeMode::Replay, steps, SecretRedactor::withheld(withheld), seed)
    }

    pub(crate) fn script(steps: Vec<TraceStep>, withheld: bool, seed: u128) -> Self {
        Self::new(TapeMode::Script, steps, SecretRedactor::withheld(withheld), seed)
    }

    pub(crate) fn lenient(steps: Vec<TraceStep>, withheld: bool, seed: u128) -> Self {
        Self::new(TapeMode::Lenient, steps, SecretRedactor::withheld(withheld), seed)
    }

    pub(crate) fn simulate(response: Value) -> Self {
        Self::new(TapeMode::Simulate(response), Vec::new(), SecretRedactor::withheld(false), 0)
    }

    /// Clocks and random bytes are those of the `real` probe, whose responses may depend on a nonce.
    pub(crate) fn of_target(target: SimulatedTarget, real: &[TraceStep], seed: u128) -> Self {
        let readings = real.iter().filter(|step| step.call.starts_with("wasi.")).cloned().collect();
        let tape = Self::lenient(readings, false, seed);
        tape.0.lock().target = Some(target);
        tape
    }

    /// Returns the notes of the simulated target, which are empty without one.
    pub(crate) fn simulation_notes(&self) -> SimulationNotes {
        self.0.lock().target.as_ref().map(|target| target.notes).unwrap_or_default()
    }

    /// Sets the date of a replay, so that a guest may read the wall clock at other points than
    /// the recorded one.
    pub(crate) fn with_date(self, unix_nanos: Option<u64>) -> Self {
        self.0.lock().date = unix_nanos;
        self
    }

    fn new(mode: TapeMode, steps: Vec<TraceStep>, secrets: SecretRedactor, seed: u128) -> Self {
        Self(Arc::new(Mutex::new(TapeState {
            mode,
            steps,
            position: 0,
            connections: BTreeMap::new(),
            opened: 0,
            secrets,
            sent: Vec::new(),
            seed,
            diverged: None,
            logged_secret: false,
            synthesized: 0,
            date: None,
            target: None,
        })))
    }

    /// Starts a host call.
    ///
    /// # Errors
    /// Fails with [`RecordedTimeout`], or if the call differs from the trace.
    pub(crate) fn begin_step<T: TraceValue>(
        &self,
        call: &'static str,
        input: impl FnOnce(&InputEncoder<'_>) -> Value,
    ) -> wasmtime::Result<HostCallSource<T>> {
        let mut state = self.0.lock();
        let encoder = InputEncoder {
            secrets: &state.secrets,
            connections: &state.connections,
            withheld: RefCell::default(),
        };
        let input = input(&encoder);
        let withheld = encoder.withheld.into_inner();
        let index = state.steps.len();
        let is_request = matches!(call, "dial.write" | "udp.send" | "fetch.send");
        if is_request && !withheld.is_empty() && state.mode == TapeMode::Record && index < MAX_STEPS {
            state.sent.push((index, withheld));
        }
        let replayed = match state.mode.clone() {
            TapeMode::Live => return Ok(HostCallSource::Live(PendingTraceStep::unrecorded())),
            TapeMode::Record => return Ok(HostCallSource::Live(state.begin(call, input))),
            _ if call == WALL_CLOCK && state.date.is_some() => state.next_date(),
            TapeMode::Script | TapeMode::Simulate(_) if call.starts_with("wasi.") => {
                scripted_wasi_result(call).ok_or(RecordedTimeout)?
            }
            TapeMode::Replay | TapeMode::Script => state.next(call, &input)?,
            TapeMode::Simulate(response) if call == "fetch.send" => {
                if state.steps.len() >= MAX_SIMULATED_REQUESTS {
                    return Err(RecordedTimeout.into());
                }
                state.begin(call, input);
                response
            }
            TapeMode::Simulate(_) if call == "host.remaining-ms" => json!({"ok": 1_000}),
            TapeMode::Lenient | TapeMode::Simulate(_) => {
                state.next_lenient(call, &input).ok_or(RecordedTimeout)?
            }
        };
        match T::read(&replayed) {
            Some(result) => Ok(HostCallSource::Replayed(result)),
            None => Err(state.diverge(call.to_owned(), Some(format!("an invalid result: {replayed}")))),
        }
    }

    /// Records the result of the host call started as `pending`.
    pub(crate) fn end_step<T: TraceValue>(&self, pending: &PendingTraceStep, result: &T, took: Duration) {
        let Some(index) = pending.0 else { return };
        let mut state = self.0.lock();
        let output = redact(&state.secrets, result.write());
        if let Some(step) = state.steps.get_mut(index) {
            step.output = Some(output);
            step.us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        }
    }

    pub(crate) fn next_connection_number(&self) -> u32 {
        let mut state = self.0.lock();
        state.opened += 1;
        state.opened - 1
    }

    /// Associates a resource handle with a connection number.
    pub(crate) fn bind(&self, handle: u32, number: u32) {
        self.0.lock().connections.insert(handle, number);
    }

    /// Returns the value of `wasi:random/insecure-seed`.
    pub(crate) fn seed(&self) -> u128 {
        self.0.lock().seed
    }

    /// Returns the steps and the first divergence. With `check_unused`, steps that were never reached count
    /// as a divergence.
    pub(crate) fn finish(&self, check_unused: bool) -> (Vec<TraceStep>, Option<ReplayDivergence>) {
        let mut state = self.0.lock();
        let exact = matches!(state.mode, TapeMode::Replay | TapeMode::Script);
        if check_unused && exact && state.diverged.is_none() && state.position < state.steps.len() {
            let found = "end".to_owned();
            // The error is only useful to a running guest.
            let _ = state.diverge(found, None);
        }
        (state.steps.clone(), state.diverged.clone())
    }

    /// Masks the tokens that a server may have issued for a secret.
    pub(crate) fn mask_tokens(&self, steps: &mut [TraceStep], end: &mut TraceEnd) {
        issued_tokens::mask(&self.0.lock().sent, steps, end);
    }

    /// Returns `text` with secrets redacted.
    pub(crate) fn redact_text(&self, text: &str) -> String {
        self.0.lock().secrets.redact_text(text)
    }

    /// Checks the guest's log or standard error output for secrets.
    pub(crate) fn scan_log(&self, text: &str) {
        let mut state = self.0.lock();
        state.logged_secret |= state.secrets.occurs_in(text);
    }

    /// Returns whether a secret was written to the log or standard error.
    pub(crate) fn logged_secret(&self) -> bool {
        self.0.lock().logged_secret
    }

    /// Returns whether `text` contains a secret.
    pub(crate) fn contains_secret(&self, text: &str) -> bool {
        self.0.lock().secrets.occurs_in(text)
    }
}

/// Encodes the input of a step.
pub(crate) struct InputEncoder<'a> {
    secrets: &'a SecretRedactor,
    connections: &'a BTreeMap<u32, u32>,
    withheld: RefCell<Vec<u8>>,
}

impl InputEncoder<'_> {
    /// Encodes bytes from the guest, or withholds them if it has a secret.
    pub(crate) fn bytes(&self, bytes: &[u8]) -> Value {
        self.withhold(|| bytes.to_vec()).unwrap_or_else(|| TraceBytes(bytes.to_vec()).write())
    }

    /// Encodes any other value, or withholds it if the guest has a secret.
    pub(crate) fn value(&self, value: impl Into<Value>) -> Value {
        let value = value.into();
        self.withhold(|| value.to_string().into_bytes()).unwrap_or(value)
    }

    fn withhold(&self, data: impl FnOnce() -> Vec<u8>) -> Option<Value> {
        self.secrets.withholds().then(|| {
            self.withheld.borrow_mut().extend(data());
            json!({"withheld": true})
        })
    }

    /// Returns the number of a connection.
    pub(crate) fn connection(&self, handle: u32) -> Value {
        self.connections.get(&handle).copied().into()
    }
}

impl TapeState {
    fn begin(&mut self, call: &str, input: Value) -> PendingTraceStep {
        if self.steps.len() >= MAX_STEPS {
            return PendingTraceStep::unrecorded();
        }
        self.steps.push(TraceStep { call: call.to_owned(), input, output: None, us: 0 });
        PendingTraceStep(Some(self.steps.len() - 1))
    }

    fn next(&mut self, call: &str, input: &Value) -> wasmtime::Result<Value> {
        if self.diverged.is_some() {
            return Err(ReplayDiverged.into());
        }
        // A runtime reads clocks and random bytes when it starts, which a reused instance does not repeat.
        let is_wasi = |call: &str| call.starts_with("wasi.");
        while !is_wasi(call) && self.steps.get(self.position).is_some_and(|step| is_wasi(&step.call)) {
            self.position += 1;
        }
        let Some(step) = self.steps.get(self.position) else {
            return Err(self.diverge(format_step(call, input), None));
        };
        if step.call != call || step.input != *input {
            return Err(self.diverge(format_step(call, input), None));
        }
        let output = step.output.clone();
        self.position += 1;
        Ok(output.ok_or(RecordedTimeout)?)
    }

    /// Returns the reading of the wall clock that was recorded at this point, or else the date of the replay.
    fn next_date(&mut self) -> Value {
        let mut readings = self
            .steps
            .iter()
            .enumerate()
            .skip(self.position)
            .take_while(|(_, step)| step.call.starts_with("wasi."));
        if let Some((index, step)) = readings.find(|(_, step)| step.call == WALL_CLOCK) {
            self.position = index + 1;
            self.date = step.output.as_ref().and_then(|output| output["ok"].as_u64()).or(self.date);
        }
        json!({"ok": self.date})
    }

    /// Returns the next result of a call with this name, or a default that ends the exchange.
    fn next_lenient(&mut self, call: &str, input: &Value) -> Option<Value> {
        if let Some(target) = self.target.as_mut().filter(|_| SimulatedTarget::answers(call)) {
            return target.respond(call, input);
        }
        let rest = self.steps.get(self.position..).unwrap_or_default();
        if let Some(offset) = rest.iter().position(|step| step.call == call) {
            let output = rest[offset].output.clone();
            self.position += offset + 1;
            return output;
        }
        match call {
            "dial.connect" => Some(json!({"error": "refused"})),
            "dial.read" => Some(json!({"ok": ""})),
            "dial.start-tls" | "dial.secure" => Some(json!({"error": "closed"})),
            "fetch.send" => Some(json!({"error": "refused"})),
            "files.read" | "names.addresses" | "names.services" => Some(json!({"error": "missing"})),
            "udp.receive" => Some(json!({"error": "timed-out"})),
            "dial.peer-certificate" | "fetch.peer-certificate" => Some(json!({"ok": null})),
            "dial.write" | "udp.open" | "udp.send" | "host.log" | "ports.select-port" => {
                Some(json!({"ok": true}))
            }
            "host.remaining-ms" => Some(json!({"ok": 1})),
            _ => self.synthesized(call, input),
        }
    }

    /// Synthesizes an advancing clock and varying random bytes, to expose guests that depend on them.
    fn synthesized(&mut self, call: &str, input: &Value) -> Option<Value> {
        self.synthesized += 1;
        match call {
            "wasi.wall-clock" | "wasi.monotonic-clock" => {
                // The clock must not go back after the last recorded reading.
                let last = self.steps.iter().rfind(|step| step.call == call);
                let last = last.and_then(|step| step.output.as_ref()?["ok"].as_u64());
                let start = last.unwrap_or(FROZEN_CLOCK_NANOS);
                Some(json!({"ok": start.saturating_add(self.synthesized * CLOCK_STEP_NANOS)}))
            }
            "wasi.random" | "wasi.insecure-random" => {
                let length = usize::try_from(input.get("length")?.as_u64()?).ok()?;
                let mut bytes = vec![0; length.min(MAX_RANDOM_BYTES)];
                let seed = u64::try_from(self.seed & u128::from(u64::MAX)).ok()?;
                StdRng::seed_from_u64(seed ^ self.synthesized << 32).fill_bytes(&mut bytes);
                Some(json!({"ok": TraceBytes(bytes).write()}))
            }
            _ => None,
        }
    }

    fn diverge(&mut self, found: String, expected: Option<String>) -> wasmtime::Error {
        let expected = expected.unwrap_or_else(|| {
            self.steps
                .get(self.position)
                .map_or_else(|| "the end".to_owned(), |step| format_step(&step.call, &step.input))
        });
        self.diverged.get_or_insert(ReplayDivergence { step: self.position + 1, expected, found });
        ReplayDiverged.into()
    }
}

/// Returns the result of a WASI call in a scripted trace. Clocks are frozen; for random bytes the caller
/// falls back to zeros.
fn scripted_wasi_result(call: &str) -> Option<Value> {
    matches!(call, "wasi.wall-clock" | "wasi.monotonic-clock").then(|| json!({"ok": FROZEN_CLOCK_NANOS}))
}

/// Formats a step on one line, truncating it if long.
fn format_step(call: &str, input: &Value) -> String {
    let text = if input.is_null() { call.to_owned() } else { format!("{call} {input}") };
    crate::sanitize::one_line(&text, 200)
}

/// Redacts secrets from a result.
pub(crate) fn redact(secrets: &SecretRedactor, value: Value) -> Value {
    match value {
        Value::String(text) => secrets.redact_text(&text).into(),
        Value::Array(items) => items.into_iter().map(|item| redact(secrets, item)).collect(),
        Value::Object(_) if value.get("base64").is_some() => {
            TraceBytes::read(&value).map_or(value, |bytes| TraceBytes(secrets.redact(&bytes.0)).write())
        }
        Value::Object(fields) => {
            fields.into_iter().map(|(key, value)| (key, redact(secrets, value))).collect()
        }
        other => other,
    }
}

#[cfg(test)]
mod tests;
