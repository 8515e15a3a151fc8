//! Real clients: driver programs around unmodified SDKs (`tests/clients`), controlled through stdin.

mod report;
mod sdk;
mod slots;

pub use report::{Feature, prove};
pub use sdk::{
    ALL, GO_GRPC, JAVA_2, JAVA_2_3, JAVA_3, JAVA_HTTP, NODE_HTTP, PYTHON_2, PYTHON_3, PYTHON_HTTP, RUST_GRPC,
    Sdk, Transport,
};

use crate::process::Process;
use crate::tls::TlsFiles;
use crate::wait::{ensure, eventually};
use serde_json::{Value, json};
use slots::ClientSlot;
use std::io::Write;
use std::path::Path;
use std::process::ChildStdin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tempfile::TempDir;

/// Timeout for one SDK call, and for startup, on a busy machine.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The SDK does not support a function. Holds the reason that its driver reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsupported(pub String);

/// Result of a scenario that did not panic.
pub type ScenarioResult = Result<(), Unsupported>;

/// A change notification received by a subscriber.
#[derive(Clone, Debug, PartialEq)]
pub struct ServiceChange {
    /// `ip:port=healthy` of each host, sorted.
    pub hosts: Vec<String>,
    /// Metadata by `ip:port`.
    pub metadata: Value,
}

/// A running client. Tests may share one: responses are matched by id, notifications by service.
#[derive(Debug)]
pub struct Client {
    /// The SDK it drives.
    pub sdk: &'static Sdk,
    process: Process,
    input: Mutex<CommandPipe>,
    output: Mutex<ParsedOutput>,
    // Declared after `process`, so that it is dropped after the process has exited.
    home: TempDir,
    _slot: ClientSlot,
}

/// SDK, node addresses, namespace and environment of a client.
type ClientSpec<'a> = (&'static Sdk, String, &'a str, Vec<(&'static str, String)>);

fn loopback_addr(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

#[derive(Debug)]
struct CommandPipe {
    pipe: ChildStdin,
    next_id: u64,
}

/// Messages parsed from the driver's output so far.
#[derive(Debug, Default)]
struct ParsedOutput {
    parsed_bytes: usize,
    messages: Vec<Value>,
}

impl Client {
    /// Starts a client of the node at `127.0.0.1:port` in `namespace`.
    ///
    /// # Panics
    /// If the client fails to start or is not installed.
    #[track_caller]
    pub fn start(sdk: &'static Sdk, port: u16, namespace: &str) -> Self {
        let [client] = Self::start_all([(sdk, port, namespace)]);
        client
    }

    /// Starts one client per SDK for the cluster whose nodes listen on `ports`.
    ///
    /// # Panics
    /// See [`Client::start`].
    #[track_caller]
    pub fn start_for_cluster<const N: usize>(sdks: [&'static Sdk; N], ports: &[u16]) -> [Self; N] {
        let nodes: Vec<String> = ports.iter().copied().map(loopback_addr).collect();
        let specs = sdks.into_iter().map(|sdk| (sdk, nodes.join(","), "", Vec::new())).collect();
        Self::start_from_specs(specs).try_into().expect("one client per spec")
    }

    /// Starts several clients at once. A test must request all its clients in one call, or two tests could
    /// deadlock on client slots.
    ///
    /// # Panics
    /// See [`Client::start`].
    #[track_caller]
    pub fn start_all<const N: usize>(specs: [(&'static Sdk, u16, &str); N]) -> [Self; N] {
        Self::start_each(specs.to_vec()).try_into().expect("one client per spec")
    }

    /// Like [`Client::start_all`], for a number of clients known only at run time.
    ///
    /// # Panics
    /// See [`Client::start`].
    #[track_caller]
    pub fn start_each(specs: Vec<(&'static Sdk, u16, &str)>) -> Vec<Self> {
        let to_spec = |(sdk, port, namespace)| (sdk, loopback_addr(port), namespace, Vec::new());
        Self::start_from_specs(specs.into_iter().map(to_spec).collect())
    }

    /// Starts one client per SDK, connected over TLS to the node at `127.0.0.1:port`.
    ///
    /// # Panics
    /// Like [`Client::start`], and if this build of an SDK does not support TLS.
    #[track_caller]
    pub fn start_over_tls(sdks: &[&'static Sdk], port: u16, files: &TlsFiles) -> Vec<Self> {
        let to_spec = |sdk: &&'static Sdk| {
            (*sdk, loopback_addr(port), "", sdk.tls_env(files).expect("the SDK supports TLS"))
        };
        Self::start_from_specs(sdks.iter().map(to_spec).collect())
    }

    /// Starts one client per SDK, logged in to the node at `127.0.0.1:port`.
    ///
    /// # Panics
    /// See [`Client::start`].
    #[track_caller]
    pub fn start_logged_in(
        sdks: &[&'static Sdk],
        port: u16,
        namespace: &str,
        user: &str,
        password: &str,
    ) -> Vec<Self> {
        let specs: Vec<_> = sdks.iter().map(|sdk| (*sdk, port)).collect();
        Self::start_each_logged_in(&specs, namespace, user, password)
    }

    /// Like [`Client::start_logged_in`], with a port for each client.
    ///
    /// # Panics
    /// See [`Client::start`].
    #[track_caller]
    pub fn start_each_logged_in(
        specs: &[(&'static Sdk, u16)],
        namespace: &str,
        user: &str,
        password: &str,
    ) -> Vec<Self> {
        let login = vec![("CLIENT_USER", user.to_owned()), ("CLIENT_PASSWORD", password.to_owned())];
        let to_spec =
            |&(sdk, port): &(&'static Sdk, u16)| (sdk, loopback_addr(port), namespace, login.clone());
        Self::start_from_specs(specs.iter().map(to_spec).collect())
    }

    /// Starts clients that log in, and use TLS for both HTTP and gRPC. Each gets `https://` addresses, separated by
    /// commas.
    ///
    /// # Panics
    /// Like [`Client::start`], and for SDKs other than Java's and Go's.
    #[track_caller]
    pub fn start_secured(
        specs: &[(&'static Sdk, &str)],
        namespace: &str,
        (user, password): (&str, &str),
        ca: &Path,
    ) -> Vec<Self> {
        let to_spec = |&(sdk, servers): &(&'static Sdk, &str)| {
            let mut environment = sdk.https_env(&ca.to_string_lossy()).expect("the driver supports HTTPS");
            environment.extend([("CLIENT_USER", user.to_owned()), ("CLIENT_PASSWORD", password.to_owned())]);
            (sdk, servers.to_owned(), namespace, environment)
        };
        Self::start_from_specs(specs.iter().map(to_spec).collect())
    }

    #[track_caller]
    fn start_from_specs(specs: Vec<ClientSpec<'_>>) -> Vec<Self> {
        let slots = slots::acquire(specs.len());
        let clients: Vec<_> =
            specs.into_iter().zip(slots).map(|(specs, slot)| Self::spawn(specs, slot)).collect();
        for client in &clients {
            let started = eventually(CALL_TIMEOUT, || {
                let started = client.find(|m| m["event"] == "started");
                started.ok_or_else(|| client.log())
            });
            report::record_version(client.sdk, started["version"].as_str().unwrap_or("?"));
        }
        clients
    }

    #[track_caller]
    fn spawn((sdk, nodes, namespace, environment): ClientSpec<'_>, slot: ClientSlot) -> Self {
        let home = TempDir::with_prefix("muster-client-").expect("a temporary directory");
        let mut command = sdk.command(home.path());
        command.envs(environment);
        let mut process = Process::start_with_input(command.arg(nodes).arg(namespace), home.path());
        let pipe = process.input().expect("input is piped");
        let input = Mutex::new(CommandPipe { pipe, next_id: 1 });
        Self { sdk, process, input, output: Mutex::default(), home, _slot: slot }
    }

    /// Returns the tail of the driver's output, for failure messages.
    fn log(&self) -> String {
        let text = self.process.log.text();
        let lines: Vec<&str> = text.lines().collect();
        format!("{}: ...\n{}", self.sdk.name, lines[lines.len().saturating_sub(60)..].join("\n"))
    }

    /// Copies the SDK's logs and caches, and the driver's output, into a directory.
    ///
    /// # Panics
    /// If it cannot be written.
    pub fn save_logs(&self, to: &Path) {
        crate::node::copy_dir(self.home.path(), to);
        std::fs::write(to.join("output.log"), self.process.log.text()).expect("the output is written");
    }

    /// Parses any new output and returns all messages so far.
    fn output(&self) -> MutexGuard<'_, ParsedOutput> {
        let mut received = self.output.lock().unwrap_or_else(PoisonError::into_inner);
        let new = self.process.log.since(received.parsed_bytes);
        let complete_len = new.rfind('\n').map_or(0, |end| end + 1);
        received.parsed_bytes += complete_len;
        let lines = new[..complete_len].lines();
        received
            .messages
            .extend(lines.filter_map(|line| serde_json::from_str(line.trim_end().strip_prefix("@@ ")?).ok()));
        received
    }

    fn find(&self, predicate: impl Fn(&Value) -> bool) -> Option<Value> {
        self.output().messages.iter().find(|m| predicate(m)).cloned()
    }

    /// Sends a command and waits for the response.
    ///
    /// # Errors
    /// Returns [`Unsupported`] if the SDK has no such function.
    ///
    /// # Panics
    /// If the SDK reports an error or does not respond.
    #[track_caller]
    pub fn call(&self, action: &str, args: Value) -> Result<Value, Unsupported> {
        let response = self.send(action, args.clone());
        if let Some(reason) = response["unsupported"].as_str() {
            return Err(Unsupported(reason.to_owned()));
        }
        assert!(
            response.get("ok").is_some(),
            "{} {action} {args}: {response}\n{}",
            self.sdk.name,
            self.log()
        );
        Ok(response["ok"].clone())
    }

    /// Sends a command that may fail, for example while no node is reachable. Returns `None` if the SDK
    /// reports an error.
    pub fn try_call(&self, action: &str, args: Value) -> Option<Value> {
        self.send(action, args).get("ok").cloned()
    }

    /// Sends a command and returns the driver's whole response.
    ///
    /// # Panics
    /// If the driver does not respond.
    #[track_caller]
    pub fn send(&self, action: &str, mut command: Value) -> Value {
        let mut input = self.input.lock().unwrap_or_else(PoisonError::into_inner);
        let id = input.next_id;
        input.next_id += 1;
        command["id"] = id.into();
        command["do"] = action.into();
        let written = writeln!(input.pipe, "{command}");
        assert!(written.is_ok(), "{command}: {written:?}: {}", self.log());
        drop(input);
        eventually(CALL_TIMEOUT, || {
            self.find(|m| m["id"] == id).ok_or_else(|| format!("{command}: {}", self.log()))
        })
    }

    /// Sends a command that must return `true`.
    ///
    /// # Errors
    /// See [`Client::call`].
    ///
    /// # Panics
    /// Like [`Client::call`], and on any other response.
    #[track_caller]
    pub fn call_ok(&self, action: &str, args: Value) -> ScenarioResult {
        assert_eq!(self.call(action, args)?, true, "{} {action}", self.sdk.name);
        Ok(())
    }

    /// Registers an ephemeral instance, which lives as long as the client.
    ///
    /// # Errors
    /// See [`Client::call`].
    #[track_caller]
    pub fn register(&self, service: &str, ip: &str, port: u16) -> ScenarioResult {
        self.call_ok("register", json!({"service": service, "ip": ip, "port": port}))
    }

    /// Deregisters an ephemeral instance.
    ///
    /// # Errors
    /// See [`Client::call`].
    #[track_caller]
    pub fn deregister(&self, service: &str, ip: &str, port: u16) -> ScenarioResult {
        self.call_ok("deregister", json!({"service": service, "ip": ip, "port": port}))
    }

    /// Queries the node through the SDK and returns `ip:port=healthy` for each host.
    ///
    /// # Errors
    /// See [`Client::call`].
    #[track_caller]
    pub fn list(&self, args: Value) -> Result<Vec<String>, Unsupported> {
        Ok(to_strings(&self.call("list", args)?))
    }

    /// Waits until the SDK lists exactly these hosts.
    ///
    /// # Errors
    /// See [`Client::call`].
    ///
    /// # Panics
    /// On timeout.
    #[track_caller]
    pub fn wait_list(&self, args: &Value, deadline: Duration, expected: &[String]) -> ScenarioResult {
        // The first call shows whether the SDK supports the query.
        self.list(args.clone())?;
        eventually(deadline, || {
            let actual = self.list(args.clone()).map_err(|Unsupported(reason)| reason)?;
            ensure(actual == expected, || format!("{}: {actual:?}, not {expected:?}", self.sdk.name))
        });
        Ok(())
    }

    /// Subscribes to `service`. [`Client::changes`] returns the notifications.
    ///
    /// # Errors
    /// See [`Client::call`].
    #[track_caller]
    pub fn subscribe(&self, service: &str) -> ScenarioResult {
        self.call_ok("subscribe", json!({"service": service}))
    }

    /// Returns the notifications received for `service`, in order.
    pub fn changes(&self, service: &str) -> Vec<ServiceChange> {
        let received = self.output();
        let events = received.messages.iter().filter(|m| m["event"] == "change" && m["service"] == service);
        events
            .map(|m| ServiceChange { hosts: to_strings(&m["hosts"]), metadata: m["metadata"].clone() })
            .collect()
    }

    /// Returns the contents that the listener of `config` received, in order.
    pub fn config_contents(&self, config: &str) -> Vec<String> {
        let received = self.output();
        let events = received.messages.iter().filter(|m| m["event"] == "config" && m["config"] == config);
        events.map(|m| m["text"].as_str().unwrap_or("?").to_owned()).collect()
    }

    /// Returns the fuzzy watch events for `service` (`ADD_SERVICE`, `DELETE_SERVICE`), in order.
    pub fn fuzzy_events(&self, service: &str) -> Vec<String> {
        let received = self.output();
        let events = received.messages.iter().filter(|m| m["event"] == "fuzzy" && m["service"] == service);
        events.map(|m| m["change"].as_str().unwrap_or("?").to_owned()).collect()
    }

    /// Waits until the latest notification lists exactly these hosts.
    ///
    /// # Panics
    /// On timeout.
    #[track_caller]
    pub fn wait_change(&self, service: &str, deadline: Duration, expected: &[String]) {
        eventually(deadline, || {
            let changes = self.changes(service);
            let actual = changes.last().map(|change| change.hosts.as_slice());
            ensure(actual == Some(expected), || {
                format!("{} received {changes:?}, not {expected:?}", self.sdk.name)
            })
        });
    }

    /// Kills the client, which stops its heartbeats and breaks its connection.
    pub fn kill(mut self) {
        self.process.kill();
    }
}

fn to_strings(value: &Value) -> Vec<String> {
    value.as_array().into_iter().flatten().map(|v| v.as_str().unwrap_or("?").to_owned()).collect()
}
