//! Runs the steps of a row: shell commands, HTTP requests and gRPC calls.

use muster_test_guests::{component, with_manifest};
use muster_tests::grpc::SETUP;
use muster_tests::node::{START_DEADLINE, binary};
use muster_tests::observe::ELECTION_TIMEOUT;
use muster_tests::process::Process;
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Grpc, Node, Request, eventually};
use serde_json::Value;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

const GUEST_MANIFEST: &str = "[plugin]\nname = \"guest\"\nkind = \"health-check\"\n[grants]\ndial = true\n";
/// As in Nacos, the port of a Raft address lies this far below the HTTP port.
const RAFT_OFFSET: u16 = 1_000;

/// The members that all rows share.
pub(super) struct Site<'a> {
    nodes: Vec<&'a Node>,
    /// The number of `nodes` at the end that have been killed.
    lost_count: Cell<usize>,
    /// Lists all `nodes`.
    address_server: HttpTarget,
    /// The administrator's token.
    pub(super) token: String,
}

impl<'a> Site<'a> {
    pub(super) fn new(token: String, nodes: Vec<&'a Node>) -> Self {
        let address_server = HttpTarget::open(200);
        address_server.set_body(&nodes.iter().map(|node| format!("{}\n", node.addr)).collect::<String>());
        Self { nodes, lost_count: Cell::new(0), address_server, token }
    }

    /// Returns the members that run.
    pub(super) fn members(&self) -> &[&'a Node] {
        &self.nodes[..self.nodes.len() - self.lost_count.get()]
    }

    /// Returns a member. A single node stands for all of them.
    pub(super) fn member(&self, index: usize) -> &'a Node {
        self.members()[index % self.members().len()]
    }

    /// Kills the last member and returns it, once the others have a leader.
    fn lose_member(&self) -> &'a Node {
        let lost = *self.members().last().expect("a member");
        lost.signal("KILL");
        self.lost_count.set(self.lost_count.get() + 1);
        let read = Request::new("GET", "/nacos/v1/ns/instance/list?serviceName=any&consistency=strong")
            .header("accessToken", &self.token);
        for member in self.members() {
            eventually(ELECTION_TIMEOUT, || {
                let reply = member.send(&read);
                ensure(reply.status == 200, || reply.body)
            });
        }
        lost
    }

    /// Replaces the top-level keys or the keys of sections that `changes` has, in every member's settings file.
    fn edit_settings(&self, changes: &toml::Table) {
        for file in self.members().iter().copied().map(settings_file) {
            let text = std::fs::read_to_string(&file).expect("the settings");
            let mut settings: toml::Table = text.parse().expect("TOML");
            for (key, value) in changes.clone() {
                match (settings.get_mut(&key), value) {
                    (Some(toml::Value::Table(section)), toml::Value::Table(keys)) => section.extend(keys),
                    (_, value) => drop(settings.insert(key, value)),
                }
            }
            std::fs::write(file, settings.to_string()).expect("written");
        }
    }
}

fn settings_file(member: &Node) -> PathBuf {
    member.directory().join("muster.toml")
}

/// The result of a step.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) succeeded: bool,
    /// The exit code, the HTTP status or the gRPC result code.
    pub(super) code: i64,
    pub(super) text: String,
}

/// The names, files and connections of a row in one namespace.
pub(super) struct Session<'a> {
    pub(super) site: &'a Site<'a>,
    pub(super) variables: BTreeMap<String, String>,
    pub(super) directory: TempDir,
    /// By token.
    connections: RefCell<BTreeMap<String, Grpc>>,
}

impl<'a> Session<'a> {
    pub(super) fn new(site: &'a Site<'a>, name: &str, namespace: &str) -> Self {
        let address_server = format!("http://127.0.0.1:{}/members", site.address_server.port);
        let variables = [("name", name), ("ns", namespace), ("address-server", &address_server)]
            .map(|(key, value)| (key.into(), value.into()));
        let directory = TempDir::new().expect("a temporary directory");
        Self { site, variables: variables.into(), directory, connections: RefCell::default() }
    }

    /// Replaces the variables in `text`.
    pub(super) fn expand(&self, text: &str) -> String {
        let replace = |text: String, (key, value)| text.replace(&format!("{{{key}}}"), String::as_str(value));
        self.variables.iter().fold(text.to_owned(), replace)
    }

    /// Runs a step that must succeed. `KEY := STEP` keeps its output, and `… -> POINTER` a part of that.
    pub(super) fn prepare(&mut self, step: &str) -> Result<(), String> {
        if let Some(version) = step.strip_prefix("guest ") {
            let guest = with_manifest(&component(&format!("subtly_wrong:{version}")), GUEST_MANIFEST);
            std::fs::write(self.directory.path().join(format!("{version}.wasm")), guest).expect("written");
            return Ok(());
        }
        if let Some(changes) = step.strip_prefix("settings ") {
            self.site.edit_settings(&self.expand(changes).parse().expect("TOML"));
            return Ok(());
        }
        if step == "lose" {
            let raft_port = self.site.lose_member().port() - RAFT_OFFSET;
            self.variables.insert("lost".into(), format!("127.0.0.1:{raft_port}"));
            return Ok(());
        }
        let (key, step) = step.split_once(" := ").unwrap_or(("", step));
        let (step, pointer) = step.split_once(" -> ").unwrap_or((step, ""));
        let outcome = self.run(self.site.member(0), step);
        let failure = || format!("cannot prepare with `{step}`: {outcome:?}");
        if !outcome.succeeded {
            return Err(failure());
        }
        let value = if pointer.is_empty() {
            outcome.text.trim().to_owned()
        } else {
            let json: Value = serde_json::from_str(&outcome.text).map_err(|_| failure())?;
            let value = json.pointer(pointer).ok_or_else(failure)?;
            value.as_str().map_or_else(|| value.to_string(), str::to_owned)
        };
        self.variables.extend((!key.is_empty()).then(|| (key.to_owned(), value)));
        Ok(())
    }

    /// Runs a step as the administrator, or with the token of its prefix `as TOKEN`.
    pub(super) fn run(&self, member: &Node, step: &str) -> Outcome {
        let step = self.expand(step);
        let (token, step) = step
            .strip_prefix("as ")
            .and_then(|rest| rest.split_once(' '))
            .unwrap_or((&self.site.token, &step));
        match step.split_once(' ') {
            Some((method @ ("GET" | "POST" | "PUT" | "PATCH" | "DELETE"), rest)) => {
                self.request(member, token, method, rest)
            }
            Some(("each", rest)) => {
                let outcomes = self.site.members().iter().map(|member| self.shell(member, token, rest));
                outcomes.min_by_key(|outcome| outcome.succeeded).expect("a member")
            }
            Some(("gRPC", rest)) => self.call(member, token, rest),
            _ => self.shell(member, token, step),
        }
    }

    fn request(&self, member: &Node, token: &str, method: &str, rest: &str) -> Outcome {
        let (target, body) = rest.split_once(' ').unwrap_or((rest, ""));
        let request = Request::new(method, format!("/nacos{target}")).header("accessToken", token);
        let request = match body.strip_prefix('@') {
            Some(file) => {
                let head =
                    "--end\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.zip\"\r\n\r\n";
                let file = std::fs::read(self.directory.path().join(file)).expect("the file");
                let parts = [head.as_bytes(), &file, b"\r\n--end--\r\n"];
                request.body("multipart/form-data; boundary=end", parts.concat())
            }
            None if body.is_empty() => request,
            None => request.body("application/json", body),
        };
        let reply = member.send(&request);
        let code = i64::from(reply.status);
        Outcome { succeeded: code == 200, code, text: reply.body }
    }

    fn call(&self, member: &Node, token: &str, rest: &str) -> Outcome {
        let (kind, body) = rest.split_once(' ').expect("a type and a body");
        let mut connections = self.connections.borrow_mut();
        let connect = || Grpc::connect(member.grpc()).set_up(SETUP);
        let response =
            connections.entry(token.into()).or_insert_with(connect).call_with_token(token, kind, body);
        let code = response.json["resultCode"].as_i64().unwrap_or_default();
        Outcome { succeeded: code == 200, code, text: response.text }
    }

    fn shell(&self, member: &Node, token: &str, line: &str) -> Outcome {
        let mut command = Command::new("sh");
        command.arg("-c").arg(format!("muster() {{ \"$0\" \"$@\"; }}; {line}")).arg(binary());
        command.current_dir(self.directory.path()).env("XDG_CONFIG_HOME", self.directory.path());
        command.env("MUSTER_SERVER", format!("http://{}", member.addr)).env("MUSTER_TOKEN", token);
        command.env("NODE_PID", member.id().to_string()).env("NODE_SETTINGS", settings_file(member));
        let (status, text) = Process::start(&mut command, None).finish(START_DEADLINE);
        Outcome { succeeded: status.success(), code: status.code().map_or(-1, i64::from), text }
    }
}
