//! Runs the steps of a row: shell commands, HTTP requests and gRPC calls.

use muster_test_guests::{component, with_manifest};
use muster_tests::grpc::SETUP;
use muster_tests::node::{START_DEADLINE, binary};
use muster_tests::process::Process;
use muster_tests::{Grpc, Node, Request};
use serde_json::Value;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::process::Command;
use tempfile::TempDir;

const GUEST_MANIFEST: &str = "[plugin]\nname = \"guest\"\nkind = \"health-check\"\n[grants]\ndial = true\n";

/// The members that all rows share.
pub(super) struct Site<'a> {
    pub(super) members: Vec<&'a Node>,
    /// The administrator's token.
    pub(super) token: String,
}

impl<'a> Site<'a> {
    /// Returns a member. A single node stands for all of them.
    pub(super) fn member(&self, index: usize) -> &'a Node {
        self.members[index % self.members.len()]
    }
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
        let variables = [("name", name), ("ns", namespace)].map(|(key, value)| (key.into(), value.into()));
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
        let (status, text) = Process::start(&mut command, None).finish(START_DEADLINE);
        Outcome { succeeded: status.success(), code: status.code().map_or(-1, i64::from), text }
    }
}
