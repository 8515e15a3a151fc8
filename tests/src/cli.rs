//! Runs the command line of the binary under test.

use crate::Http;
use crate::node::{START_DEADLINE, binary};
use crate::process::Process;
use std::process::Command;

/// Runs `muster`, and returns its exit code and its combined stdout and stderr.
#[track_caller]
pub fn muster(arguments: &[&str]) -> (Option<i32>, String) {
    finish(Command::new(binary()).args(arguments))
}

/// Like [`muster`], with `node` as the server.
#[track_caller]
pub fn muster_at(node: &Http, arguments: &[&str]) -> (Option<i32>, String) {
    finish(Command::new(binary()).args(arguments).env("MUSTER_SERVER", format!("http://{}", node.addr)))
}

#[track_caller]
fn finish(command: &mut Command) -> (Option<i32>, String) {
    // A command may compile plugins, as a start does.
    let (status, output) = Process::start(command, None).finish(START_DEADLINE);
    (status.code(), output)
}
