//! Connects with the TLS options in the setting `what` and reports the result.

#![cfg(target_family = "wasm")]

wit_bindgen::generate!({ path: "../../wit/since_v0.1.8", world: "muster:plugin/health-probe" });

use exports::muster::plugin::prober::{Outcome, Verdict};
use muster::plugin::{
    dial, fetch, question, tls,
    types::{Descriptor, Fault, Kind, Problem, Setting},
};

struct Guest;

impl exports::muster::plugin::about::Guest for Guest {
    fn describe() -> Descriptor {
        let setting = |key: &str, kind| {
            let (key, summary) = (key.to_owned(), String::new());
            Setting { key, kind, required: false, default: None, summary }
        };
        let secrets = ["ca", "certificate", "key"].map(|key| setting(key, Kind::Secret));
        let texts = ["what", "url"].map(|key| setting(key, Kind::Text));
        let settings = texts.into_iter().chain(secrets).collect();
        let (name, version) = ("guest".into(), "1.0.0".into());
        Descriptor { name, version, summary: "speaks TLS".into(), settings }
    }
    fn validate(_: Vec<(String, String)>) -> Vec<Problem> {
        Vec::new()
    }
}

impl exports::muster::plugin::prober::Guest for Guest {
    fn probe() -> Result<Verdict, Fault> {
        let settings = question::get_settings();
        let what = settings.iter().find(|(key, _)| key == "what").map_or("", |(_, value)| value);
        let wishes = tls::Wishes::new();
        for word in what.split(' ') {
            match word.split_once('=').unwrap_or((word, "")) {
                ("name", name) => wishes.server_name(name),
                ("any-name", _) => wishes.any_name(),
                ("any-certificate", _) => wishes.any_certificate(),
                ("ca", _) => wishes.authorities("ca"),
                ("identity", _) => wishes.identity("certificate", "key"),
                ("protocols", names) => {
                    wishes.protocols(&names.split(',').map(str::to_owned).collect::<Vec<_>>())
                }
                _ => {}
            }
        }
        let message = match what.split(' ').next() {
            Some("status") => status(None, &wishes),
            Some("elsewhere") => status(Some("url"), &wishes),
            _ => echo(&wishes),
        };
        Ok(Verdict { outcome: Outcome::Passed, code: String::new(), message, facts: Vec::new() })
    }
}

fn echo(wishes: &tls::Wishes) -> String {
    let Ok(connection) = dial::connect(None) else { return "away".to_owned() };
    let agreed = match connection.secure(wishes) {
        Ok(agreed) => agreed.unwrap_or_default(),
        Err(dial::SecureError::Settings(problem)) => return format!("{}: {}", problem.key, problem.message),
        Err(dial::SecureError::Failed(error)) => return failed(error),
    };
    match connection.write(b"ping").and_then(|()| connection.read(64)) {
        Ok(answer) => format!("{agreed}: {}", String::from_utf8_lossy(&answer)),
        Err(error) => failed(error),
    }
}

fn failed(error: dial::DialError) -> String {
    if let dial::DialError::Tls(why) = error { format!("Tls: {why}") } else { format!("{error:?}") }
}

fn status(endpoint: Option<&str>, wishes: &tls::Wishes) -> String {
    let (method, path) = ("GET".to_owned(), "/".to_owned());
    let request = fetch::Request { method, path, headers: Vec::new(), body: Vec::new(), timeout_ms: None };
    match fetch::status_secure(endpoint, &request, wishes) {
        Ok(status) => status.to_string(),
        Err(fetch::SecureError::Settings(problem)) => format!("{}: {}", problem.key, problem.message),
        Err(fetch::SecureError::Failed(fetch::FetchError::Tls(why))) => format!("Tls: {why}"),
        Err(fetch::SecureError::Failed(error)) => format!("{error:?}"),
    }
}

export!(Guest);
