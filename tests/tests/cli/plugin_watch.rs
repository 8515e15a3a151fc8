//! Stale builds of plugin projects, and `--watch`.

use crate::DEADLINE;
use muster_tests::eventually;
use muster_tests::node::binary;
use muster_tests::process::{Process, cache_dir};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

fn start(dir: &Path, arguments: &str) -> Process {
    let mut command = Command::new(binary());
    command.env("XDG_CACHE_HOME", cache_dir());
    Process::start(command.current_dir(dir).args(arguments.split(' ')), None)
}

/// Waits until the output has `text` exactly `count` times.
#[track_caller]
fn wait_for(process: &Process, text: &str, count: usize) {
    eventually(DEADLINE, || {
        let output = process.log.text();
        if output.matches(text).count() == count { Ok(()) } else { Err(format!("{text:?} in {output}")) }
    });
}

#[test]
fn a_watched_script_runs_again_after_a_mistake_is_fixed() {
    let dir = TempDir::new().unwrap();
    let script = dir.path().join("check.rhai");
    fs::write(&script, "let = ;").unwrap();
    let watcher =
        start(dir.path(), "probe run SCRIPT --script check.rhai --target 127.0.0.1:1 --deadline 30s --watch");
    wait_for(&watcher, "Watching", 1);
    fs::write(&script, r#"http_get("/").status == 200"#).unwrap();
    wait_for(&watcher, "verdict   failed-now", 1);
}

#[test]
fn a_stale_project_is_reported_and_a_watched_one_is_built() {
    const RUN: &str = "plugin run . --target 127.0.0.1:1 --deadline 30s";
    let dir = TempDir::new().unwrap();
    let write = |file: &str, text: &str| fs::write(dir.path().join(file), text).unwrap();
    let output = |arguments: &str| start(dir.path(), arguments).finish(DEADLINE).1;
    let component = concat!(env!("CARGO_MANIFEST_DIR"), "/museum/0.1.7/health-check.wasm");
    let copy = format!("mkdir -p target && cp '{component}' target/component.wasm");
    write("build", &format!("#!/bin/sh\ngrep good probe.c && {copy}\n"));
    fs::set_permissions(dir.path().join("build"), fs::Permissions::from_mode(0o755)).unwrap();
    write("probe.c", "good");
    let built = output("plugin build");
    assert!(built.contains("sha256") && !built.contains("out of date"), "{built}");

    write("probe.c", "broken");
    let warned = output(RUN);
    assert!(warned.contains("probe.c has changed") && warned.contains("verdict"), "{warned}");
    let file = built.split_whitespace().find(|word| word.ends_with(".wasm")).unwrap();
    let warned = output(&format!("plugin install {file} --server http://127.0.0.1:1"));
    assert!(warned.contains("probe.c has changed"), "{warned}");
    write("plugin.toml", &(fs::read_to_string(dir.path().join("plugin.toml")).unwrap() + "\n"));
    let refused = output(RUN);
    assert!(refused.contains("plugin.toml has changed") && !refused.contains("verdict"), "{refused}");

    let watcher = start(dir.path(), &format!("{RUN} --watch"));
    wait_for(&watcher, "does not build", 1);
    write("probe.c", "good again");
    wait_for(&watcher, "Watching", 2);
    wait_for(&watcher, "verdict", 1);
    assert!(!watcher.log.text().contains("out of date"), "{}", watcher.log.text());
}
