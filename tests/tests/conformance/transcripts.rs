//! Replays recorded Nacos traffic against a node.
//!
//! `tests/transcripts` has requests and responses of Nacos 2.5.1 and 3.1, with and without authentication.
//! `differences.toml` lists where Muster responds differently and why. An unlisted difference fails the test,
//! and so does a listed one that no longer occurs.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use muster_tests::{Config, Node, Reply, Request};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Fields that differ between runs.
const VOLATILE: [&str; 8] =
    ["createTime", "createdTime", "id", "lastId", "lastModified", "lastModifiedTime", "modifyTime", "nid"];
/// Names under which clients send server-generated ids back.
const GENERATED_IDS: [&str; 4] = ["cfgId", "configId", "id", "nid"];

/// JSON paths at which two responses differ, without array indices.
type DiffPaths = BTreeSet<String>;

/// Maps the ids and tokens that Nacos generated to those that this node generated.
#[derive(Default)]
struct IdMap(BTreeMap<String, String>);

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

impl IdMap {
    /// Compares two values and records generated ids.
    fn compare(&mut self, json_path: &str, want: &Value, got: &Value, paths: &mut DiffPaths) {
        match (want, got) {
            (Value::Object(want), Value::Object(got)) => {
                for key in want.keys().chain(got.keys()).collect::<BTreeSet<_>>() {
                    let json_path = format!("{json_path}.{key}");
                    match (want.get(key), got.get(key)) {
                        (Some(want), Some(got)) if key == "accessToken" => {
                            self.0.insert(text(want), text(got));
                        }
                        (Some(want), Some(got)) if VOLATILE.contains(&key.as_str()) => {
                            if GENERATED_IDS.contains(&key.as_str()) {
                                self.0.insert(text(want), text(got));
                            }
                        }
                        (Some(want), Some(got)) => self.compare(&json_path, want, got, paths),
                        _ => {
                            paths.insert(json_path);
                        }
                    }
                }
            }
            (Value::Array(want), Value::Array(got)) => {
                if want.len() != got.len() {
                    paths.insert(format!("{json_path}[]"));
                }
                for (want, got) in want.iter().zip(got) {
                    self.compare(&format!("{json_path}[]"), want, got, paths);
                }
            }
            // Nacos pads some strings and embeds JSON in others.
            (Value::String(want), Value::String(got)) if want.trim_end() == got.trim_end() => {}
            (Value::String(want), Value::String(got)) if want.starts_with('{') && got.starts_with('{') => {
                self.compare(json_path, &parse_body(want), &parse_body(got), paths);
            }
            _ if want != got => {
                paths.insert(if json_path.is_empty() { "body".into() } else { json_path.to_owned() });
            }
            _ => {}
        }
    }

    fn translate(&self, recorded: &str) -> String {
        self.0.get(recorded).cloned().unwrap_or_else(|| recorded.to_owned())
    }

    /// Replaces recorded tokens with those that this node issued for the same login.
    fn with_token(&self, text: &str) -> String {
        let tokens = self.0.iter().filter(|(want, _)| want.starts_with("eyJ"));
        tokens.fold(text.to_owned(), |text, (want, got)| text.replace(want, got))
    }

    /// Replaces recorded ids in a query with this node's.
    fn path(&self, path: &str) -> String {
        let Some((path, query)) = path.split_once('?') else { return path.to_owned() };
        let pairs = query.split('&').map(|pair| match pair.split_once('=') {
            Some((name, value)) if GENERATED_IDS.contains(&name) => {
                format!("{name}={}", self.translate(value))
            }
            _ => pair.to_owned(),
        });
        format!("{path}?{}", pairs.collect::<Vec<_>>().join("&"))
    }

    /// Replaces recorded ids in a JSON array with this node's.
    fn body(&self, body: &str) -> String {
        let Ok(Value::Array(mut items)) = serde_json::from_str(body) else { return body.to_owned() };
        for item in items.iter_mut().filter_map(Value::as_object_mut) {
            for (_, value) in item.iter_mut().filter(|(name, _)| GENERATED_IDS.contains(&name.as_str())) {
                *value = self.translate(&text(value)).into();
            }
        }
        Value::Array(items).to_string()
    }
}

fn send_recorded(node: &Node, ids: &IdMap, request: &Value) -> Reply {
    let part = |name: &str| request[name].as_str().unwrap_or_default();
    let mut path = ids.with_token(&ids.path(part("path")));
    if path.ends_with("/admin") {
        // Muster requires the bootstrap token to create the first administrator.
        let token =
            std::fs::read_to_string(node.data().join("first-administrator.token")).unwrap_or_default();
        path.push_str(&format!("?bootstrapToken={}", token.trim()));
    }
    let mut sent = Request::new(part("method"), path);
    let mut kind = "application/x-www-form-urlencoded";
    for (name, value) in request["headers"].as_object().into_iter().flatten() {
        match (name.as_str(), value.as_str().unwrap_or_default()) {
            ("Content-Type", value) => kind = value,
            (name, value) => sent = sent.header(name, &ids.with_token(value)),
        }
    }
    let body = match &request["body"]["base64"] {
        Value::String(bytes) => STANDARD.decode(bytes).expect("Base64"),
        _ => ids.body(part("body")).into_bytes(),
    };
    node.http().send(&if body.is_empty() { sent } else { sent.body(kind, body) })
}

/// Parses JSON, falling back to a string. Nacos ends some responses with a newline.
fn parse_body(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| text.trim_end().into())
}

/// Replays a transcript and returns the differences for each request.
fn replay(dir: &Path, release: &str) -> BTreeMap<String, DiffPaths> {
    let clients = if release.ends_with("-access") { "login" } else { "open" };
    let node = Node::with(Config::new().text("access", "clients", clients));
    let (mut ids, mut found) = (IdMap::default(), BTreeMap::<String, DiffPaths>::new());
    let transcript = std::fs::read_to_string(dir.join(format!("{release}.jsonl"))).expect("a transcript");
    for line in transcript.lines() {
        let entry: Value = serde_json::from_str(line).expect("JSON");
        let reply = send_recorded(&node, &ids, &entry["request"]);
        let mut paths = DiffPaths::new();
        if reply.status != entry["status"] {
            paths.insert("status".into());
        }
        match &entry["body"] {
            Value::Object(_) => assert!(!reply.file.is_empty(), "{line}: no file"),
            body => ids.compare("", &parse_body(&text(body)), &parse_body(&reply.body), &mut paths),
        }
        if !paths.is_empty() {
            found.entry(entry["id"].as_str().expect("an id").to_owned()).or_default().extend(paths);
        }
    }
    found
}

#[test]
fn responses_match_nacos_except_for_listed_differences() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("transcripts");
    let listed = std::fs::read_to_string(dir.join("differences.toml")).expect("the differences");
    let listed: toml::Table = listed.parse().expect("TOML");
    let mut problems = Vec::new();
    for release in ["2.5.1", "3.1.0", "2.5.1-access", "3.1.0-access"] {
        let (mut known, mut anywhere) = (BTreeMap::<String, DiffPaths>::new(), DiffPaths::new());
        for group in listed[release].as_array().expect("groups") {
            assert!(group["why"].as_str().is_some_and(|reason| !reason.is_empty()), "{group} has no reason");
            let paths = group.get("anywhere").and_then(toml::Value::as_array).into_iter().flatten();
            anywhere.extend(paths.filter_map(toml::Value::as_str).map(str::to_owned));
            for entry in group.get("where").and_then(toml::Value::as_array).into_iter().flatten() {
                let entry = entry.as_str().expect("text");
                let (id, paths) = entry.split_once(' ').expect("an id and JSON paths");
                known.entry(id.to_owned()).or_default().extend(paths.split(' ').map(str::to_owned));
            }
        }
        let mut found = replay(&dir, release);
        let is_ignored = |path: &String| anywhere.iter().any(|end| path.ends_with(end.as_str()));
        found.values_mut().for_each(|paths| paths.retain(|path| !is_ignored(path)));
        let empty = DiffPaths::new();
        for id in found.keys().chain(known.keys()).collect::<BTreeSet<_>>() {
            let (found, known) = (found.get(id).unwrap_or(&empty), known.get(id).unwrap_or(&empty));
            let listed = |paths: BTreeSet<&String>| paths.into_iter().cloned().collect::<Vec<_>>().join(" ");
            let (new, obsolete) =
                (listed(found.difference(known).collect()), listed(known.difference(found).collect()));
            if !new.is_empty() {
                problems.push(format!("{release}: new: {id} {new}"));
            }
            if !obsolete.is_empty() {
                problems.push(format!("{release}: none any more: {id} {obsolete}"));
            }
        }
    }
    assert!(problems.is_empty(), "differences.toml is out of date:\n{}", problems.join("\n"));
}
