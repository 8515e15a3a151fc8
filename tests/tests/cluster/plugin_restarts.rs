//! A node starts with the plugins that it was running, and `check-config` and the lookup switch agree with the start.

use crate::list_rollouts::wait_writable;
use crate::lookup::member_config;
use muster_test_guests::component;
use muster_tests::node::{START_DEADLINE, binary, command};
use muster_tests::process::Process;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, Reply, Request, encode, eventually};
use serde_json::Value;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

const LOOKUP: &str = "[plugin]\nname = \"guest\"\nkind = \"member-lookup\"\n";
const CHECK: &str = "[plugin]\nname = \"guest\"\nkind = \"health-check\"\n[grants]\ndial = true\n";

fn with_directory(config: Config) -> (Config, TempDir) {
    let directory = TempDir::with_prefix("muster-plugins-").expect("a temporary directory");
    (config.text("plugins", "directory", &directory.path().to_string_lossy()), directory)
}

/// Writes a plugin. The component appears last, atomically.
fn write_plugin(directory: &TempDir, manifest: &str, guest: &str) {
    let file = |name: &str| directory.path().join(name);
    std::fs::write(file("dropped.toml"), manifest).expect("written");
    std::fs::write(file("dropped.part"), component(guest)).expect("written");
    std::fs::rename(file("dropped.part"), file("dropped.wasm")).expect("renamed");
}

/// Waits until the node has refused the file and recorded that.
#[track_caller]
fn wait_refused(node: &Node) {
    eventually(START_DEADLINE, || {
        let is_recorded = node.data().join("plugins/wanted.json").exists();
        ensure(is_recorded && node.log().contains("it is not signed"), || node.log())
    });
}

fn switch(node: &Node) -> Reply {
    node.send(&Request::new("PUT", "/nacos/v3/admin/core/cluster/lookup?type=guest"))
}

fn active_version(node: &Node) -> Value {
    let version = &node.get("/nacos/v3/admin/muster/plugins/versions?name=guest").data()[0]["versions"][0];
    if version["state"] == "active" { version["sha256"].clone() } else { Value::Null }
}

/// Returns the exit code and the output of `muster SUBCOMMAND DIR/muster.toml`.
fn muster(subcommand: &[&str], dir: &Path) -> (Option<i32>, String) {
    let mut command = Command::new(binary());
    command.args(subcommand).arg(dir.join("muster.toml"));
    let (status, output) = Process::start(&mut command, None).finish(START_DEADLINE);
    (status.code(), output)
}

#[test]
fn a_member_starts_with_the_lookup_that_it_was_switched_to() {
    let (config, address) = member_config();
    let (config, directory) = with_directory(config.set("cluster", "expect", "1"));
    let list = directory.path().join("cluster.conf");
    std::fs::write(&list, address).expect("written");
    let from_file = config.clone().text("lookup", "type", "file");
    let mut node = Node::with(from_file.text("lookup.settings", "file", &list.to_string_lossy()));
    wait_writable(&node);
    write_plugin(&directory, LOOKUP, "names_members:honest");
    wait_refused(&node);

    node.write_settings(config.text("lookup", "type", "guest"));
    assert_eq!(switch(&node).data(), true);
    let switched_to = active_version(&node);
    assert!(switched_to.is_string());
    node.stop();
    write_plugin(&directory, LOOKUP, "names_members:breaks");
    node.start_again();
    assert_eq!(node.metric("muster_lookup{type=\"guest\"}"), 1.0);
    assert_eq!(active_version(&node), switched_to);
}

#[test]
fn switch_startup_and_check_config_name_a_skipped_file() {
    let (config, directory) = with_directory(Config::new().text("plugins", "unsigned", "deny"));
    let mut node = Node::with(config.clone());
    write_plugin(&directory, LOOKUP, "names_members:honest");
    wait_refused(&node);
    let (code, output) = muster(&["check-config"], node.directory());
    assert!(code == Some(0) && output.contains("warning: the node will skip this file"), "{output}");

    let named = config.text("lookup", "type", "guest");
    node.write_settings(named.clone());
    let reason = "dropped.wasm: it is not signed";
    switch(&node).has(400, reason);
    node.stop();
    for subcommand in [&["check-config"][..], &["serve", "--config"]] {
        let (code, output) = muster(subcommand, node.directory());
        assert!(code == Some(2) && output.contains("lookup.type: ") && output.contains(reason), "{output}");
    }
    node.start_again_with(named.text("plugins", "unsigned", "warn"));
    assert_eq!(node.metric("muster_lookup{type=\"guest\"}"), 1.0);
}

#[test]
fn a_refused_check_is_rolled_out_once_the_settings_accept_it() {
    let (config, directory) = with_directory(Config::new());
    let mut node = Node::with(config.clone().text("plugins", "unsigned", "deny"));
    write_plugin(&directory, CHECK, "connects");
    wait_refused(&node);
    node.stop();
    node.start_again_with(config);
    eventually(START_DEADLINE, || ensure(active_version(&node).is_string(), || node.log()));
}

#[test]
fn check_config_knows_installed_plugins() {
    let config = Config::new().text("plugins", "unsigned", "warn");
    let mut node = Node::with(config.clone());
    let path = format!("/nacos/v3/admin/muster/plugins/install?manifest={}", encode(LOOKUP));
    node.send(&Request::new("POST", path).wasm(component("names_members:honest"))).data();
    eventually(START_DEADLINE, || ensure(active_version(&node).is_string(), || node.log()));
    node.stop();
    node.start_again_with(config.text("lookup", "type", "guest"));
    let (code, output) = muster(&["check-config"], node.directory());
    assert_eq!(code, Some(0), "{output}");
}

#[test]
fn file_that_failed_startup_can_be_replaced() {
    let (config, directory) = with_directory(Config::new().text("lookup", "type", "guest"));
    let dir = TempDir::with_prefix("muster-node-").expect("a temporary directory");
    write_plugin(&directory, LOOKUP, "connects");
    let (status, output) = Process::start(&mut command(&config, dir.path()), None).finish(START_DEADLINE);
    assert!(status.code() == Some(2) && output.contains("dropped.wasm"), "{output}");
    write_plugin(&directory, LOOKUP, "names_members:honest");
    let node = Process::start(&mut command(&config, dir.path()), Some(dir.path()));
    muster_tests::process::wait_for_line(&node.log, "muster ready ", START_DEADLINE);
}
