//! `--verify`: compares what clients get from the source and from the node, and prints the result.

use super::arguments::ImportArgs;
use super::progress::Progress;
use crate::source::{Endpoint, ItemProblem, Selection, Server, Verification};
use bytes::Bytes;
use http::StatusCode;
use muster_base::escape;
use muster_command::node_api::NodeClient;
use muster_command::{Failure, print_line};
use serde_json::{Value, json};

impl Endpoint for NodeClient {
    async fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<(StatusCode, Bytes), String> {
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(query).finish();
        let response = self.get_raw(&format!("{path}?{query}")).await.map_err(|error| error.to_string())?;
        Ok((response.status(), response.into_body()))
    }
}

/// Compares both sides, with progress on standard error.
pub(super) async fn compare(arguments: &ImportArgs, source: &Server, selection: Selection) -> Verification {
    let mut progress = Progress::start();
    let mut report = |read| progress.update(|| format!("verifying: {read} items read"));
    source.verify(&arguments.server, selection, &mut report).await
}

/// Prints the result of a run without an import.
pub(super) fn print(arguments: &ImportArgs, verification: &Verification) -> Result<(), Failure> {
    let server = arguments.server.url.to_string();
    let value =
        json!({ "source": arguments.source, "server": server, "verification": to_json(verification) });
    if !arguments.output.print(&value)? {
        print_line(&to_text(verification));
    }
    Ok(())
}

/// Fails unless everything was read and is equal.
pub(super) fn outcome(verification: &Verification) -> Result<(), Failure> {
    match verification {
        _ if verification.has_passed() => Ok(()),
        Verification { differences, .. } if differences.is_empty() => {
            Err(Failure::failed("the verification is incomplete, because not everything could be read"))
        }
        _ => Err(Failure::failed("clients get different answers from the source and from Muster")),
    }
}

pub(super) fn to_json(verification: &Verification) -> Value {
    json!({
        "passed": verification.has_passed(),
        "configs": verification.configs,
        "services": verification.services,
        "differences": verification.differences,
        "unreadable": verification.unreadable,
        "notes": verification.notes,
    })
}

pub(super) fn to_text(verification: &Verification) -> String {
    let Verification { configs, services, differences, unreadable, notes } = verification;
    let mut lines = Vec::new();
    for (label, findings) in [("differs", differences), ("not read", unreadable)] {
        for ItemProblem { kind, name, reason } in findings {
            lines.push(escape::line(&format!("{label}: {kind} {name}: {reason}")).into_owned());
        }
    }
    lines.extend(notes.iter().map(|note| format!("note: {note}")));
    let differences = differences.len();
    let unreadable = unreadable.len();
    lines.push(format!(
        "configurations compared: {configs}; instance lists compared: {services}; differences: \
         {differences}; not read: {unreadable}"
    ));
    lines.join("\n")
}
