//! Intercepts a guest's host calls while a call is recorded or replayed.

use super::format::Step;
use super::json::{Bytes, Word};
use crate::input::redaction::Secrets;
use rand::{RngCore, SeedableRng, rngs::StdRng};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// Maximum number of host calls per trace.
const MAX_STEPS: usize = 20_000;

/// Value of a clock that is not in the trace. Non-zero because Go treats 0 as a broken clock.
const STILL: u64 = 1_000_000_000;
/// Amount by which a synthetic clock advances on each read in lenient mode.
const AHEAD: u64 = 500_000_000;
/// Maximum number of random bytes synthesized at once.
const MOST_CHANCE: usize = 64 << 10;

/// Records or replays host calls. Shared by the imports, the clocks and the caller.
#[derive(Clone)]
pub(crate) struct Tape(Arc<Mutex<Reel>>);

struct Reel {
    mode: Mode,
    steps: Vec<Step>,
    /// Index of the next step to replay.
    at: usize,
    /// Connection numbers by resource handle.
    connections: BTreeMap<u32, u32>,
    opened: u32,
    secrets: Secrets,
    seed: u128,
    diverged: Option<Divergence>,
    /// Whether a secret was written to the log or standard error.
    logged_secret: bool,
    /// Whether the guest read a response from the target.
    listened: bool,
    /// Number of clock or random reads that the trace had no result for.
    made_up: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// The host executes the calls.
    Record,
    /// Results come from the trace, and the calls must match it.
    Replay,
    /// Like `Replay`, but the trace has no WASI clock or random calls.
    Script,
    /// Results come from the trace where possible, whatever is called.
    Improvise,
}

/// The first difference between a replay and its trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Divergence {
    /// Step number, starting at 1. The number after the last step denotes the end.
    pub step: usize,
    /// The step in the trace.
    pub expected: String,
    /// The plugin's actual step.
    pub found: String,
}

impl std::fmt::Display for Divergence {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "diverged at step {}: the trace has {}, the plugin did {}",
            self.step, self.expected, self.found
        )
    }
}

/// Source of a host call's result.
pub(crate) enum Turn<T> {
    /// The host must execute the call and pass the result to [`TraceTape::end_step`].
    Live(Pending),
    /// The result from the trace.
    Played(T),
}

/// A host call in progress. Holds `None` if it is not recorded.
pub(crate) struct Pending(Option<usize>);

impl Pending {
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
pub(crate) struct HeldUp;

/// The replay diverged from the trace; [`TraceTape::finish`] reports where.
#[derive(Debug, thiserror::Error)]
#[error("the call differs from its trace")]
struct OffScript;

impl Tape {
    pub(crate) fn record(secrets: impl IntoIterator<Item = String>, seed: u128) -> Self {
        Self::new(Mode::Record, Vec::new(), Secrets::of(secrets), seed)
    }

    pub(crate) fn replay(steps: Vec<Step>, withheld: bool, seed: u128) -> Self {
        Self::new(Mode::Replay, steps, Secrets::withheld(withheld), seed)
    }

    pub(crate) fn script(steps: Vec<Step>, withheld: bool, seed: u128) -> Self {
        Self::new(Mode::Script, steps, Secrets::withheld(withheld), seed)
    }

    pub(crate) fn improvise(steps: Vec<Step>, withheld: bool, seed: u128) -> Self {
        Self::new(Mode::Improvise, steps, Secrets::withheld(withheld), seed)
    }

    fn new(mode: Mode, steps: Vec<Step>, secrets: Secrets, seed: u128) -> Self {
        Self(Arc::new(Mutex::new(Reel {
            mode,
            steps,
            at: 0,
            connections: BTreeMap::new(),
            opened: 0,
            secrets,
            seed,
            diverged: None,
            logged_secret: false,
            listened: false,
            made_up: 0,
        })))
    }

    /// Starts a host call.
    ///
    /// # Errors
    /// Fails with [`RecordedTimeout`], or if the call differs from the trace.
    pub(crate) fn turn<T: Word>(
        &self,
        call: &'static str,
        input: impl FnOnce(&Sent<'_>) -> Value,
    ) -> wasmtime::Result<Turn<T>> {
        let mut reel = self.lock();
        reel.listened |= matches!(call, "dial.read" | "fetch.send");
        let input = input(&Sent { secrets: &reel.secrets, connections: &reel.connections });
        let played = match reel.mode {
            Mode::Record => return Ok(Turn::Live(reel.begin(call, input))),
            Mode::Script if call.starts_with("wasi.") => stand_in(call).ok_or(HeldUp)?,
            Mode::Replay | Mode::Script => reel.next(call, &input)?,
            Mode::Improvise => reel.anything_like(call, &input).ok_or(HeldUp)?,
        };
        match T::read(&played) {
            Some(answer) => Ok(Turn::Played(answer)),
            None => Err(reel.off(call.to_owned(), Some(format!("an invalid result: {played}")))),
        }
    }

    /// Records the result of the host call started as `pending`.
    pub(crate) fn done<T: Word>(&self, pending: &Pending, answer: &T, took: Duration) {
        let Some(at) = pending.0 else { return };
        let mut reel = self.lock();
        let output = strike(&reel.secrets, answer.write());
        if let Some(step) = reel.steps.get_mut(at) {
            step.output = Some(output);
            step.us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        }
    }

    pub(crate) fn open(&self) -> u32 {
        let mut reel = self.lock();
        reel.opened += 1;
        reel.opened - 1
    }

    /// Associates a resource handle with a connection number.
    pub(crate) fn bind(&self, handle: u32, number: u32) {
        self.lock().connections.insert(handle, number);
    }

    /// Returns the value of `wasi:random/insecure-seed`.
    pub(crate) fn seed(&self) -> u128 {
        self.lock().seed
    }

    /// Returns whether the guest read a response from the target.
    pub(crate) fn has_listened(&self) -> bool {
        self.lock().listened
    }

    /// Returns the steps and the first divergence. With `check_unused`, steps that were never reached count
    /// as a divergence.
    pub(crate) fn finish(&self, count_rest: bool) -> (Vec<Step>, Option<Divergence>) {
        let mut reel = self.lock();
        let exact = matches!(reel.mode, Mode::Replay | Mode::Script);
        if count_rest && exact && reel.diverged.is_none() && reel.at < reel.steps.len() {
            let found = "end".to_owned();
            // The error is only useful to a running guest.
            let _ = reel.off(found, None);
        }
        (reel.steps.clone(), reel.diverged.clone())
    }

    /// Returns `text` with secrets redacted.
    pub(crate) fn strike_text(&self, text: &str) -> String {
        self.lock().secrets.strike_text(text)
    }

    /// Checks the guest's log or standard error output for secrets.
    pub(crate) fn logged(&self, text: &str) {
        let mut reel = self.lock();
        reel.logged_secret |= reel.secrets.is_in(text);
    }

    /// Returns whether a secret was written to the log or standard error.
    pub(crate) fn logged_secret(&self) -> bool {
        self.lock().logged_secret
    }

    /// Returns whether `text` contains a secret.
    pub(crate) fn shows_secret(&self, text: &str) -> bool {
        self.lock().secrets.is_in(text)
    }

    fn lock(&self) -> MutexGuard<'_, Reel> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Encodes the input of a step.
pub(crate) struct Sent<'a> {
    secrets: &'a Secrets,
    connections: &'a BTreeMap<u32, u32>,
}

impl Sent<'_> {
    /// Encodes bytes from the guest, or withholds them if it has a secret.
    pub(crate) fn bytes(&self, bytes: &[u8]) -> Value {
        self.secrets.sent(Bytes(bytes.to_vec()).write())
    }

    /// Encodes any other value, or withholds it if the guest has a secret.
    pub(crate) fn value(&self, value: impl Into<Value>) -> Value {
        self.secrets.sent(value.into())
    }

    /// Returns the number of a connection.
    pub(crate) fn connection(&self, handle: u32) -> Value {
        self.connections.get(&handle).copied().into()
    }
}

impl Reel {
    fn begin(&mut self, call: &str, input: Value) -> Pending {
        if self.steps.len() >= MAX_STEPS {
            return Pending::unrecorded();
        }
        self.steps.push(Step { call: call.to_owned(), input, output: None, us: 0 });
        Pending(Some(self.steps.len() - 1))
    }

    fn next(&mut self, call: &str, input: &Value) -> wasmtime::Result<Value> {
        if self.diverged.is_some() {
            return Err(OffScript.into());
        }
        let Some(step) = self.steps.get(self.at) else { return Err(self.off(shown(call, input), None)) };
        if step.call != call || step.input != *input {
            return Err(self.off(shown(call, input), None));
        }
        let output = step.output.clone();
        self.at += 1;
        Ok(output.ok_or(HeldUp)?)
    }

    /// Returns the next result of a call with this name, or a default that ends the exchange.
    fn anything_like(&mut self, call: &str, input: &Value) -> Option<Value> {
        let rest = self.steps.get(self.at..).unwrap_or_default();
        if let Some(ahead) = rest.iter().position(|step| step.call == call) {
            let output = rest[ahead].output.clone();
            self.at += ahead + 1;
            return output;
        }
        match call {
            "dial.connect" => Some(json!({"error": "refused"})),
            "dial.read" => Some(json!({"ok": ""})),
            "dial.start-tls" | "dial.secure" => Some(json!({"error": "closed"})),
            "fetch.send" => Some(json!({"error": "refused"})),
            "files.read" | "names.addresses" | "names.services" => Some(json!({"error": "missing"})),
            "dial.write" | "host.log" => Some(json!({"ok": true})),
            "host.remaining-ms" => Some(json!({"ok": 1})),
            _ => self.made_up(call, input),
        }
    }

    /// Synthesizes an advancing clock and varying random bytes, to expose guests that depend on them.
    fn made_up(&mut self, call: &str, input: &Value) -> Option<Value> {
        self.made_up += 1;
        match call {
            "wasi.wall-clock" | "wasi.monotonic-clock" => Some(json!({"ok": STILL + self.made_up * AHEAD})),
            "wasi.random" | "wasi.insecure-random" => {
                let length = usize::try_from(input.get("length")?.as_u64()?).ok()?;
                let mut bytes = vec![0; length.min(MOST_CHANCE)];
                let seed = u64::try_from(self.seed & u128::from(u64::MAX)).ok()?;
                StdRng::seed_from_u64(seed ^ self.made_up << 32).fill_bytes(&mut bytes);
                Some(json!({"ok": Bytes(bytes).write()}))
            }
            _ => None,
        }
    }

    fn off(&mut self, found: String, expected: Option<String>) -> wasmtime::Error {
        let expected = expected.unwrap_or_else(|| {
            self.steps
                .get(self.at)
                .map_or_else(|| "the end".to_owned(), |step| shown(&step.call, &step.input))
        });
        self.diverged.get_or_insert(Divergence { step: self.at + 1, expected, found });
        OffScript.into()
    }
}

/// Returns the result of a WASI call in a scripted trace. Clocks are frozen; for random bytes the caller
/// falls back to zeros.
fn stand_in(call: &str) -> Option<Value> {
    matches!(call, "wasi.wall-clock" | "wasi.monotonic-clock").then(|| json!({"ok": STILL}))
}

/// Formats a step on one line, truncating it if long.
fn shown(call: &str, input: &Value) -> String {
    let text = if input.is_null() { call.to_owned() } else { format!("{call} {input}") };
    crate::sanitize::one_line(&text, 200)
}

/// Redacts secrets from a result.
fn strike(secrets: &Secrets, value: Value) -> Value {
    match value {
        Value::String(text) => secrets.strike_text(&text).into(),
        Value::Array(items) => items.into_iter().map(|item| strike(secrets, item)).collect(),
        Value::Object(_) if value.get("base64").is_some() => {
            Bytes::read(&value).map_or(value, |bytes| Bytes(secrets.strike(&bytes.0)).write())
        }
        Value::Object(fields) => {
            fields.into_iter().map(|(key, value)| (key, strike(secrets, value))).collect()
        }
        other => other,
    }
}

#[cfg(test)]
mod tests;
