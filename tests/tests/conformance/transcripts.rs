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
const DRAWN: [&str; 4] = ["cfgId", "configId", "id", "nid"];

/// JSON paths at which two responses differ, without array indices.
type Places = BTreeSet<String>;

/// Maps the ids and tokens that Nacos generated to those that this node generated.
#[derive(Default)]
struct Drawn(BTreeMap<String, String>);

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

impl Drawn {
    /// Compares two values and records generated ids.
    fn compare(&mut self, at: &str, want: &Value, got: &Value, places: &mut Places) {
        match (want, got) {
            (Value::Object(want), Value::Object(got)) => {
                for key in want.keys().chain(got.keys()).collect::<BTreeSet<_>>() {
                    let at = format!("{at}.{key}");
                    match (want.get(key), got.get(key)) {
                        (Some(want), Some(got)) if key == "accessToken" => {
                            self.0.insert(text(want), text(got));
                        }
                        (Some(want), Some(got)) if VOLATILE.contains(&key.as_str()) => {
                            if DRAWN.contains(&key.as_str()) {
                                self.0.insert(text(want), text(got));
                            }
                        }
                        (Some(want), Some(got)) => self.compare(&at, want, got, places),
                        _ => {
                            places.insert(at);
                        }
                    }
                }
            }
            (Value::Array(want), Value::Array(got)) => {
                if want.len() != got.len() {
                    places.insert(format!("{at}[]"));
                }
                for (want, got) in want.iter().zip(got) {
                    self.compare(&format!("{at}[]"), want, got, places);
                }
            }
            // Nacos pads some strings and embeds JSON in others.
            (Value::String(want), Value::String(got)) if want.trim_end() == got.trim_end() => {}
            (Value::String(want), Value::String(got)) if want.starts_with('{') && got.starts_with('{') => {
                self.compare(at, &parsed(want), &parsed(got), places);
            }
            _ if want != got => {
                places.insert(if at.is_empty() { "body".into() } else { at.to_owned() });
            }
            _ => {}
        }
    }

    fn known(&self, drawn: &str) -> String {
        self.0.get(drawn).cloned().unwrap_or_else(|| drawn.to_owned())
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
            Some((name, value)) if DRAWN.contains(&name) => format!("{name}={}", self.known(value)),
            _ => pair.to_owned(),
        });
        format!("{path}?{}", pairs.collect::<Vec<_>>().join("&"))
    }

    /// Replaces recorded ids in a JSON array with this node's.
    fn body(&self, body: &str) -> String {
        let Ok(Value::Array(mut items)) = serde_json::from_str(body) else { return body.to_owned() };
        for item in items.iter_mut().filter_map(Value::as_object_mut) {
            for (_, value) in item.iter_mut().filter(|(name, _)| DRAWN.contains(&name.as_str())) {
                *value = self.known(&text(value)).into();
            }
        }
        Value::Array(items).to_string()
    }
}

fn ask(node: &Node, drawn: &Drawn, request: &Value) -> Reply {
    let part = |name: &str| request[name].as_str().unwrap_or_default();
    let mut path = drawn.with_token(&drawn.path(part("path")));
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
            (name, value) => sent = sent.header(name, &drawn.with_token(value)),
        }
    }
    let body = match &request["body"]["base64"] {
        Value::String(bytes) => STANDARD.decode(bytes).expect("Base64"),
        _ => drawn.body(part("body")).into_bytes(),
    };
    node.http().send(&if body.is_empty() { sent } else { sent.body(kind, body) })
}

/// Parses JSON, falling back to a string. Nacos ends some responses with a newline.
fn parsed(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| text.trim_end().into())
}

/// Replays a transcript and returns the differences for each request.
fn replay(folder: &Path, release: &str) -> BTreeMap<String, Places> {
    let clients = if release.ends_with("-access") { "login" } else { "open" };
    let node = Node::with(Config::new().text("access", "clients", clients));
    let (mut drawn, mut found) = (Drawn::default(), BTreeMap::<String, Places>::new());
    let transcript = std::fs::read_to_string(folder.join(format!("{release}.jsonl"))).expect("a transcript");
    for line in transcript.lines() {
        let entry: Value = serde_json::from_str(line).expect("JSON");
        let reply = ask(&node, &drawn, &entry["request"]);
        let mut places = Places::new();
        if reply.status != entry["status"] {
            places.insert("status".into());
        }
        match &entry["body"] {
            Value::Object(_) => assert!(!reply.file.is_empty(), "{line}: no file"),
            body => drawn.compare("", &parsed(&text(body)), &parsed(&reply.body), &mut places),
        }
        if !places.is_empty() {
            found.entry(entry["id"].as_str().expect("an id").to_owned()).or_default().extend(places);
        }
    }
    found
}

#[test]
fn answers_are_those_of_real_servers_but_where_that_is_said() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("transcripts");
    let listed = std::fs::read_to_string(folder.join("differences.toml")).expect("the differences");
    let listed: toml::Table = listed.parse().expect("TOML");
    let mut wrong = Vec::new();
    for release in ["2.5.1", "3.1.0", "2.5.1-access", "3.1.0-access"] {
        let (mut known, mut anywhere) = (BTreeMap::<String, Places>::new(), Places::new());
        for group in listed[release].as_array().expect("groups") {
            assert!(group["why"].as_str().is_some_and(|why| !why.is_empty()), "{group} has no reason");
            let places = group.get("anywhere").and_then(toml::Value::as_array).into_iter().flatten();
            anywhere.extend(places.filter_map(toml::Value::as_str).map(str::to_owned));
            for one in group.get("where").and_then(toml::Value::as_array).into_iter().flatten() {
                let one = one.as_str().expect("text");
                let (id, places) = one.split_once(' ').expect("an id, and places");
                known.entry(id.to_owned()).or_default().extend(places.split(' ').map(str::to_owned));
            }
        }
        let mut found = replay(&folder, release);
        let ends = |place: &String| anywhere.iter().any(|end| place.ends_with(end.as_str()));
        found.values_mut().for_each(|places| places.retain(|place| !ends(place)));
        let nothing = Places::new();
        for id in found.keys().chain(known.keys()).collect::<BTreeSet<_>>() {
            let (found, known) = (found.get(id).unwrap_or(&nothing), known.get(id).unwrap_or(&nothing));
            let listed =
                |places: BTreeSet<&String>| places.into_iter().cloned().collect::<Vec<_>>().join(" ");
            let (new, gone) =
                (listed(found.difference(known).collect()), listed(known.difference(found).collect()));
            if !new.is_empty() {
                wrong.push(format!("{release}: new: {id} {new}"));
            }
            if !gone.is_empty() {
                wrong.push(format!("{release}: none any more: {id} {gone}"));
            }
        }
    }
    assert!(wrong.is_empty(), "differences.toml is out of date:\n{}", wrong.join("\n"));
}
