//! The clock, and values that one probe of an instance leaves for the next.
//!
//! Each function reads and stores in one call. So a script cannot return before it has stored what it missed,
//! and a lost state is restored by the next probe.

use crate::json::{from_value, to_value};
use crate::{PROBE, ScriptResult};
use muster_sdk::health_check::{HostNet, MAX_STATE_BYTES, Net};
use rhai::{Dynamic, Engine};
use serde_json::{Map, Value, json};
use std::time::{SystemTime, UNIX_EPOCH};

/// A JSON object that maps each name to `[VALUE]`, or for `stalled` to `[VALUE, SINCE, HAS_CHANGED]`.
pub(crate) struct State {
    previous: Map<String, Value>,
    next: Map<String, Value>,
    /// The first name for which `previous` had no value.
    pub(crate) missing: Option<String>,
    /// The first name whose value has neither changed nor been watched long enough to count as stalled.
    pub(crate) undecided: Option<String>,
}

pub(crate) fn register(engine: &mut Engine) {
    engine
        .register_fn("now", || now_ms() / 1000)
        .register_fn("now_ms", now_ms)
        .register_fn("previous", previous)
        .register_fn("stalled", stalled);
}

#[allow(clippy::disallowed_methods, reason = "a plugin has no `Clock`; the host records this one")]
fn now_ms() -> i64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX)
}

/// Stores `value`, and returns what the previous probe stored under this name.
fn previous(name: &str, value: Dynamic) -> ScriptResult<Dynamic> {
    with_state(|state| {
        // `stalled` may have stored the value already, with its time.
        if state.next.get(name).is_none_or(|entry| entry.get(1).is_none()) {
            state.store(name, json!([to_value(&value, str::to_owned)]))?;
        }
        let previous = state.previous.get(name).and_then(|entry| entry.get(0)).cloned();
        if previous.is_none() {
            state.missing.get_or_insert_with(|| name.to_owned());
        }
        Ok(previous.map_or(Dynamic::UNIT, from_value))
    })
}

/// Returns whether the probes have seen the same value for `seconds`.
fn stalled(name: &str, value: Dynamic, seconds: i64) -> ScriptResult<bool> {
    // An error page would count as a change, and a misspelt field as a stall.
    if value.is_unit() {
        return Err(format!("stalled() got no value for {name}").into());
    }
    let now = now_ms();
    let value = to_value(&value, str::to_owned);
    with_state(|state| {
        // Parsing may change the last digit of a fraction, so both sides are parsed.
        let parsed: Option<Value> = serde_json::from_slice(value.to_string().as_bytes()).ok();
        let (since, has_changed) = match state.previous.get(name) {
            None => (now, false),
            Some(entry) if entry.get(0) != parsed.as_ref() => (now, true),
            // The clock may have been set back.
            Some(entry) => (entry[1].as_i64().unwrap_or(now).min(now), entry[2] == true),
        };
        state.store(name, json!([value, since, has_changed]))?;
        let is_stalled = now.saturating_sub(since) > seconds.max(0).saturating_mul(1000);
        if !is_stalled && !has_changed {
            state.undecided.get_or_insert_with(|| name.to_owned());
        }
        Ok(is_stalled)
    })
}

/// Loads the state on first use, because the host caches nothing for a probe that reads it.
fn with_state<T>(action: impl FnOnce(&mut State) -> T) -> T {
    let load = || {
        let previous = serde_json::from_slice(&HostNet.state()).unwrap_or_default();
        State { previous, next: Map::new(), missing: None, undecided: None }
    };
    PROBE.with_borrow_mut(|probe| action(probe.state.get_or_insert_with(load)))
}

fn encode(values: &Map<String, Value>) -> Option<Vec<u8>> {
    serde_json::to_vec(values).ok().filter(|bytes| bytes.len() <= MAX_STATE_BYTES)
}

impl State {
    fn store(&mut self, name: &str, entry: Value) -> ScriptResult<()> {
        self.next.insert(name.to_owned(), entry);
        if encode(&self.next).is_none() {
            self.next.remove(name);
            return Err(format!("the values for the next probe exceed {MAX_STATE_BYTES} bytes").into());
        }
        Ok(())
    }

    /// Hands the values to the host. Those that this probe did not reach are kept while there is room.
    pub(crate) fn save(&self) {
        let mut all = self.previous.clone();
        all.extend(self.next.clone());
        HostNet.save_state(&encode(&all).or_else(|| encode(&self.next)).unwrap_or_default());
    }
}
