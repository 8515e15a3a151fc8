//! The shared parts of all commands: the client of the admin API with its credentials, failures, and output.

#![allow(missing_docs, reason = "only the crates of the commands use it")]

pub mod arguments;
pub mod columns;
mod failure;
pub mod identity;
pub mod local_node;
pub mod namespaces;
pub mod node_api;
pub mod node_error;
pub mod output;
mod progress;
pub mod service_client;
pub mod signals;

pub use failure::Failure;
pub use progress::Progress;

use muster_base::escape;
use serde_json::Value;
use std::pin::Pin;

/// Exit codes, as `muster --help` lists them.
pub mod exit {
    /// Success.
    pub const OK: u8 = 0;
    /// Runtime error, or `status` or `raft doctor` found problems.
    pub const FAILED: u8 = 1;
    /// Invalid arguments or settings. Same as clap's usage error.
    pub const USAGE: u8 = 2;
    /// `plugin run`: the verdict is failed or failed-now.
    pub const PROBE_FAILED: u8 = 3;
    /// `plugin run`: the verdict is inconclusive.
    pub const PROBE_INCONCLUSIVE: u8 = 4;
    /// A second stop signal forced an immediate exit.
    pub const INTERRUPTED: u8 = 130;
}

/// Writes to standard output, with control characters escaped. Write errors, such as a closed pipe
/// (`muster … | head`), are ignored.
pub fn print_line(text: &str) {
    use std::io::Write;
    let _ = progress::suspend(|| writeln!(std::io::stdout(), "{}", escape::lines(text)));
}

pub fn eprint_line(text: &str) {
    use std::io::Write;
    let _ = progress::suspend(|| writeln!(std::io::stderr(), "{}", escape::lines(text)));
}

/// Reports on standard error something that the user should know, although the command goes on.
pub fn warn(message: impl std::fmt::Display) {
    eprint_line(&escape::line(&format!("muster: warning: {message}")));
}

/// Escapes every string in a node's response for display, so that a line break in users' text cannot forge a
/// line of output.
pub fn escaped(value: &Value) -> Value {
    match value {
        Value::String(text) => escape::line(text).into(),
        Value::Array(items) => items.iter().map(escaped).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| (escape::line(name), escaped(value))).collect()
        }
        other => other.clone(),
    }
}

/// A single-threaded runtime for short-lived commands.
pub struct Runtime(tokio::runtime::Runtime);

impl Runtime {
    /// Runs `work` to completion. Boxing it avoids monomorphizing the runtime for each command.
    pub fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        let work: Pin<Box<dyn Future<Output = T> + '_>> = Box::pin(work);
        self.0.block_on(work)
    }
}

pub fn runtime() -> Result<Runtime, Failure> {
    let built = tokio::runtime::Builder::new_current_thread().enable_all().build();
    built.map(Runtime).map_err(|error| Failure::Failed(format!("cannot start: {error}")))
}
