//! Reports the call count of its wasm instance. The setting `what` selects its other behaviour.

#![cfg(target_family = "wasm")]

wit_bindgen::generate!({ path: "../../wit/since_v0.1.8", world: "muster:plugin/health-probe" });

use exports::muster::plugin::prober::{Outcome, Verdict};
use muster::plugin::{
    dial, fetch, question,
    types::{Descriptor, Fault, Kind, Problem, Setting},
};
use std::cell::Cell;

struct Guest;

thread_local! {
    static CALLS: Cell<u32> = const { Cell::new(0) };
}

impl exports::muster::plugin::about::Guest for Guest {
    fn describe() -> Descriptor {
        let (key, kind, summary) = ("what".into(), Kind::Text, String::new());
        let settings = vec![Setting { key, kind, required: false, default: None, summary }];
        let (name, version) = ("guest".into(), "1.0.0".into());
        Descriptor { name, version, summary: "remembers".into(), settings }
    }
    fn validate(_: Vec<(String, String)>) -> Vec<Problem> {
        Vec::new()
    }
}

impl exports::muster::plugin::prober::Guest for Guest {
    fn probe() -> Result<Verdict, Fault> {
        let call = CALLS.get() + 1;
        CALLS.set(call);
        let settings = question::get_settings();
        let what = settings.iter().find(|(key, _)| key == "what").map_or("", |(_, value)| value);
        if what == "drifts" && call % 2 == 0 {
            return Ok(verdict(format!("{call}: {}", status())));
        }
        if what.starts_with("keeps") {
            return Ok(verdict(format!("{call}: {}", keeps(if what == "keeps" { 3 } else { 300 }))));
        }
        let Ok(connection) = dial::connect(None) else { return Ok(verdict(format!("{call}: away"))) };
        Ok(verdict(match what {
            "asks" => {
                let sent = connection.write(b"hi");
                let answer = sent.and_then(|()| connection.read(64)).unwrap_or_default();
                format!("{call}: {}", String::from_utf8_lossy(&answer))
            }
            "talks" => {
                let talk = || {
                    connection.write(b"hi")?;
                    let first = connection.read(64)?;
                    connection.write(&first)?;
                    connection.read(64)
                };
                format!("{call}: {}", String::from_utf8_lossy(&talk().unwrap_or_default()))
            }
            "times" => {
                let today = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
                format!("{call}: {}", today.is_ok_and(|time| time.as_secs() > 1_700_000_000))
            }
            "looks" => format!("{call}: {}", question::get_target().service),
            _ => call.to_string(),
        }))
    }
}

/// Sends a request on the pooled connection or a new one, then pools it with a closing message of `farewell`
/// bytes.
fn keeps(farewell: usize) -> String {
    let ask = |connection: &dial::Connection| connection.write(b"hi").and_then(|()| connection.read(64));
    let left =
        dial::kept().and_then(|left| Some((ask(&left).ok().filter(|answer| !answer.is_empty())?, left)));
    let asked = left.or_else(|| {
        let new = dial::connect(None).ok()?;
        Some((ask(&new).ok()?, new))
    });
    let Some((answer, connection)) = asked else { return "away".to_owned() };
    dial::keep(connection, &b"bye".repeat(100)[..farewell]);
    String::from_utf8_lossy(&answer).into_owned()
}

fn status() -> String {
    let (method, path) = ("GET".to_owned(), "/".to_owned());
    let request = fetch::Request { method, path, headers: Vec::new(), body: Vec::new(), timeout_ms: None };
    fetch::status(None, &request).map_or_else(|error| format!("{error:?}"), |status| status.to_string())
}

fn verdict(message: String) -> Verdict {
    Verdict { outcome: Outcome::Passed, code: String::new(), message, facts: Vec::new() }
}

export!(Guest);
