//! The plugin directory: the running node, its start, `check-config` and the lookup switch agree.

use crate::list_rollouts::wait_writable;
use crate::lookup::{member_config, unused_address};
use crate::plugins::short_stages;
use muster_test_guests::{component, with_manifest};
use muster_tests::cli::{muster, muster_at};
use muster_tests::node::{START_DEADLINE, command};
use muster_tests::observe::listed_members;
use muster_tests::process::Process;
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Node, Reply, Request, encode, eventually};
use serde_json::Value;
use std::cell::Cell;
use std::path::Path;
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

/// Waits until the node has refused the file.
#[track_caller]
fn wait_refused(node: &Node) {
    eventually(START_DEADLINE, || ensure(node.log().contains("it is not signed"), || node.log()));
}

fn switch(node: &Node) -> Reply {
    node.send(&Request::new("PUT", "/nacos/v3/admin/core/cluster/lookup?type=guest"))
}

fn active_version(node: &Node) -> Value {
    let version = &node.get("/nacos/v3/admin/muster/plugins/versions?name=guest").data()[0]["versions"][0];
    if version["state"] == "active" { version["sha256"].clone() } else { Value::Null }
}

/// Returns the exit code and the output of `muster SUBCOMMAND DIR/muster.toml`.
fn run_with_settings(subcommand: &[&str], dir: &Path) -> (Option<i32>, String) {
    muster(&[subcommand, &[&dir.join("muster.toml").to_string_lossy()]].concat())
}

/// Waits until a command has this exit code and prints all of `texts`.
#[track_caller]
fn wait_output(node: &Node, command: &str, code: i32, texts: &[&str]) -> String {
    eventually(START_DEADLINE, || {
        let (found, output) = muster_at(node, &command.split(' ').collect::<Vec<_>>());
        let is_expected = found == Some(code) && texts.iter().all(|text| output.contains(text));
        if is_expected { Ok(output) } else { Err(format!("{command}: {found:?} {output}")) }
    })
}

#[test]
fn one_file_at_one_member_reaches_the_other_and_a_bad_file_changes_nothing() {
    let directories = [(); 2].map(|()| TempDir::new().expect("a temporary directory"));
    let next = Cell::new(0);
    let mut cluster = Cluster::start_with(2, |config| {
        short_stages(config).text(
            "plugins",
            "directory",
            &directories[next.replace(1)].path().to_string_lossy(),
        )
    });
    cluster.all().for_each(wait_writable);
    let members = cluster.node(0).get("/nacos/v3/admin/muster/plugins/versions?scope=cluster").data();
    let other = members[1]["member"].as_str().expect("the address of its proxy");
    cluster.node(0).post("/nacos/v1/ns/service?serviceName=cache").ok();
    let file = with_manifest(&component("connects"), CHECK);
    let paths = directories.each_ref().map(|directory| directory.path().join("dropped.wasm"));
    std::fs::write(&paths[0], &file).expect("written");
    let (code, output) = muster_at(cluster.node(1), &["service", "check", "cache", "guest"]);
    assert_eq!(code, Some(0), "the next command may follow at once, at any member: {output}");
    let first = active_version(cluster.node(0));

    let skips = format!("{other} skips ");
    for (content, reason) in [
        (file[..file.len() / 2].to_vec(), "not a WebAssembly component"),
        (b"<html>".to_vec(), "magic number"),
        (with_manifest(&component("connects"), "[plugin"), "the embedded one is damaged"),
        (with_manifest(&component("connects"), LOOKUP), "the component is a health-check"),
    ] {
        std::fs::write(&paths[1], content).expect("written");
        wait_output(cluster.node(0), "status", 0, &[&skips, reason]);
        assert!(cluster.all().all(|node| active_version(node) == first), "{reason}");
    }

    std::fs::remove_file(&paths[0]).expect("removed");
    cluster.kill(0);
    cluster.revive(0);
    cluster.all().for_each(wait_writable);
    assert_eq!(active_version(cluster.node(0)), first, "only a command removes a plugin");
    wait_output(cluster.node(0), &format!("plugin export guest --out {}", paths[1].display()), 0, &[]);
    assert_eq!(std::fs::read(&paths[1]).expect("exported"), file);
    assert!(!paths[1].with_extension("toml").exists());

    // Only one member probes the instance, but both finish the rollout of a new version.
    let port = cluster.node(0).port();
    cluster
        .node(0)
        .post(format!("/nacos/v1/ns/instance?serviceName=cache&ip=127.0.0.1&port={port}&ephemeral=false"))
        .ok();
    for (node, path) in cluster.all().zip(&paths) {
        wait_output(node, "instance list cache", 0, &[&format!("127.0.0.1:{port}")]);
        std::fs::write(path.with_extension("toml"), format!("{CHECK}# the second version")).expect("written");
        std::fs::write(path, &file).expect("written");
    }
    for node in cluster.all() {
        wait_output(node, "plugin status guest", 0, &["active, replacing"]);
    }
    check_one_rollback_reaches_both(&mut cluster);
}

/// A rollback needs a quorum, and can be repeated at each member with its digest.
fn check_one_rollback_reaches_both(cluster: &mut Cluster) {
    let manifest = |node: &Node| {
        let plugins = node.get("/nacos/v3/admin/muster/plugins/versions?name=guest").data();
        plugins[0]["versions"][0]["manifestSha256"].clone()
    };
    let roll_back = |node: &Node, options: &[&str], code: i32, text: &str| {
        let (found, output) = muster_at(node, &[&["plugin", "rollback", "guest"], options].concat());
        assert!(found == Some(code) && output.contains(text), "{options:?}: {output}");
    };
    let second = manifest(cluster.node(0));
    let component = active_version(cluster.node(0));
    let [component, manifest_digest] = [&component, &second].map(|digest| digest.as_str().expect("a digest"));
    let digest = format!("{component}-{manifest_digest}");
    cluster.stop(1);
    let refused = cluster.node(0).post("/nacos/v3/admin/muster/plugins/rollback?name=guest");
    assert_eq!(refused.status, 503, "{refused:?}");

    cluster.revive(1);
    cluster.all().for_each(wait_writable);
    roll_back(cluster.node(0), &["--digest", component], 1, "several versions");
    roll_back(cluster.node(0), &["--digest", &digest], 0, "Withdrawn: ");
    roll_back(cluster.node(1), &["--digest", &digest], 0, "Nothing was rolled back");
    roll_back(cluster.node(0), &["--digest", "0000000"], 1, "no known version");
    roll_back(cluster.node(0), &[], 1, "no previous version");
    assert!(cluster.all().all(|node| manifest(node) != second));
    wait_output(
        cluster.node(1),
        "plugin status guest",
        0,
        &["an operator rolled it back", "muster plugin export guest"],
    );
}

#[test]
fn a_returning_member_does_not_reinstall_a_rolled_back_file() {
    let directories = [(); 3].map(|()| TempDir::new().expect("a temporary directory"));
    let next = Cell::new(0);
    let mut cluster = Cluster::start_with(3, |config| {
        let directory = directories[next.replace(next.get() + 1)].path().to_string_lossy();
        short_stages(config).text("plugins", "unsigned", "warn").text("plugins", "directory", &directory)
    });
    cluster.all().for_each(wait_writable);
    write_plugin(&directories[0], CHECK, "connects");
    wait_output(cluster.node(2), "plugin status guest", 0, &["the first version"]);
    cluster.stop(2);
    cluster.all().for_each(wait_writable);
    for index in [0, 2] {
        write_plugin(&directories[index], &format!("{CHECK}# the second version"), "connects");
    }
    wait_output(cluster.node(0), "plugin status guest", 0, &["active, replacing"]);
    cluster.node(0).post("/nacos/v3/admin/muster/plugins/rollback?name=guest").data();
    cluster.revive(2);
    wait_output(cluster.node(2), "plugin status guest", 0, &["has rolled back or replaced this version"]);
}

#[test]
fn a_reverted_file_waits_until_the_previous_version_accepts_the_settings() {
    let (config, directory) = with_directory(short_stages(Config::new()));
    write_plugin(&directory, CHECK, "connects");
    let node = Node::with(config);
    let first = active_version(&node);
    // This version has the setting `password`, which needs an approval.
    write_plugin(&directory, CHECK, "counts_calls");
    let refusal = wait_output(&node, "plugin status guest", 0, &["--approve "]);
    let digest = refusal.split_once("--approve ").and_then(|(_, rest)| rest.get(..71)).expect("a digest");
    let digest = digest.split([' ', ';', '\n']).next().expect("a digest");
    let file = directory.path().join("dropped.wasm");
    wait_output(&node, &format!("plugin install {} --approve {digest} --wait", file.display()), 0, &[]);
    node.post("/nacos/v1/ns/service?serviceName=newer").ok();
    wait_output(&node, "service check newer guest what=login password=sesame", 0, &[]);

    write_plugin(&directory, CHECK, "connects");
    let (code, output) = muster_at(&node, &["plugin", "install", &file.to_string_lossy(), "--wait"]);
    assert!(code == Some(1) && output.contains("rejects the settings"), "{output}");
    wait_output(&node, "status", 1, &["the rollback to this version is refused", "of service public"]);
    assert_ne!(active_version(&node), first);
    wait_output(&node, "service check newer TCP", 0, &[]);
    wait_output(&node, "status", 0, &[]);
    eventually(START_DEADLINE, || ensure(active_version(&node) == first, || node.log()));
}

#[test]
fn a_component_with_an_embedded_manifest_installs_alone() {
    let node = Node::with(Config::new().text("plugins", "unsigned", "warn"));
    let file = node.directory().join("plain.wasm");
    std::fs::write(&file, component("connects")).expect("written");
    let upload = || {
        let request = Request::new("POST", "/nacos/v3/admin/muster/plugins/install");
        node.send(&request.wasm(std::fs::read(&file).expect("read")))
    };
    upload().has(400, "muster plugin embed");
    let (code, output) = muster(&["plugin", "embed", &file.to_string_lossy()]);
    assert!(code == Some(0) && output.contains("dial = true"), "{output}");
    let sha256 = upload().data()["sha256"].clone();
    eventually(START_DEADLINE, || ensure(active_version(&node) == sha256, || node.log()));
}

#[test]
fn a_switch_waits_for_the_lookup_from_another_member_and_drops_a_dead_address() {
    let source = HttpTarget::open(200);
    let url = format!("http://127.0.0.1:{}/", source.port);
    let members = [member_config(), member_config()];
    let live = members.clone().map(|(_, address)| address).join("\n");
    source.set_body(&live);
    let members = members.map(|(config, _)| {
        let config = config.set("cluster", "bootstrap-expect", "2").text("lookup", "max-interval", "1s");
        with_directory(config.text("lookup", "type", "address-server").text("lookup.settings", "url", &url))
    });
    let mut nodes = members.each_ref().map(|(config, _)| Node::with(config.clone()));
    nodes.iter().for_each(wait_writable);
    let dead = unused_address();
    source.set_body(&format!("{live}\n{dead}"));
    eventually(START_DEADLINE, || ensure(listed_members(&nodes[0]).contains(&dead), || nodes[0].log()));

    let new_source = HttpTarget::open(200);
    new_source.set_body(&live);
    let url = format!("http://127.0.0.1:{}/", new_source.port);
    for (node, (config, _)) in nodes.iter_mut().zip(&members) {
        node.write_settings(config.clone().text("lookup", "type", "guest").text(
            "lookup.settings",
            "url",
            &url,
        ));
    }
    write_plugin(&members[1].1, &format!("{LOOKUP}[grants]\nfetch = [\"url\"]\n"), "fetches_members");
    let (code, output) = muster_at(&nodes[0], &["lookup", "switch", "guest"]);
    assert!(code == Some(0) && output.contains("Switched 2 of 2 members"), "{output}");
}

#[test]
fn a_member_starts_with_the_lookup_that_it_was_switched_to() {
    let (config, address) = member_config();
    let (config, directory) = with_directory(config.set("cluster", "bootstrap-expect", "1"));
    let list = directory.path().join("cluster.conf");
    std::fs::write(&list, address).expect("written");
    let from_file = config.clone().text("lookup", "type", "file");
    let mut node = Node::with(from_file.text("lookup.settings", "file", &list.to_string_lossy()));
    wait_writable(&node);
    write_plugin(&directory, LOOKUP, "names_members:honest");

    node.write_settings(config.text("lookup", "type", "guest"));
    assert_eq!(switch(&node).data(), true);
    let switched_to = active_version(&node);
    assert!(switched_to.is_string());
    write_plugin(&directory, LOOKUP, "names_members:strict");
    wait_output(&node, "plugin status guest", 0, &["lookup.settings are not accepted"]);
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
    wait_output(&node, "plugin status guest", 1, &["dropped.wasm", "it is not signed"]);
    let (code, output) = run_with_settings(&["check-config"], node.directory());
    assert!(code == Some(0) && output.contains("warning: the node will skip this file"), "{output}");

    let named = config.text("lookup", "type", "guest");
    node.write_settings(named.clone());
    let reason = "dropped.wasm: it is not signed";
    switch(&node).has(400, reason);
    node.stop();
    for subcommand in [&["check-config"][..], &["serve", "--config"]] {
        let (code, output) = run_with_settings(subcommand, node.directory());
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
fn status_names_an_unused_plugin_whose_file_is_gone() {
    let (config, directory) = with_directory(Config::new());
    write_plugin(&directory, CHECK, "connects");
    let node = Node::with(config);
    std::fs::remove_file(directory.path().join("dropped.wasm")).expect("removed");
    wait_output(&node, "status", 0, &["guest is unused", "muster plugin remove guest"]);
    wait_output(&node, "plugin remove guest", 0, &["Removed guest"]);
    eventually(START_DEADLINE, || ensure(active_version(&node).is_null(), || node.log()));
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
    let (code, output) = run_with_settings(&["check-config"], node.directory());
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

#[test]
fn reload_waits_for_a_copied_plugin_and_reports_the_result_of_the_node() {
    let (config, directory) = with_directory(short_stages(Config::new()));
    let mut node = Node::with(config.clone());
    let reload = |node: &Node, pid: u32, code: i32, part: &str| {
        let (actual, output) = run_with_settings(&["reload", &pid.to_string(), "--config"], node.directory());
        assert!(actual == Some(code) && output.contains(part), "{actual:?}: {output}");
    };
    node.write_settings(config.clone().append("[health.checks.own]\ntype = 'guest'\n"));
    reload(&node, node.id(), 1, "the node keeps its previous settings");
    let (code, output) = muster_tests::cli::muster(&["reload", &node.id().to_string()]);
    assert!(code == Some(1) && output.contains("the node keeps its previous settings"), "{output}");
    // A signal would end this test.
    let (code, output) = muster_tests::cli::muster(&["reload", &std::process::id().to_string()]);
    assert!(code != Some(0) && output.contains("no signal was sent"), "{output}");
    reload(&node, i32::MAX.unsigned_abs(), 2, "no signal was sent");
    write_plugin(&directory, CHECK, "connects");
    reload(&node, node.id(), 0, "Reloaded");
    assert!(node.metric("muster_last_reload_successful") > 0.5);

    // A copy names the same data directory, but the node would not read it.
    let copy = node.directory().join("copy.toml");
    std::fs::copy(node.directory().join("muster.toml"), &copy).expect("copied");
    let (code, output) = muster_tests::cli::muster(&[
        "reload",
        &node.id().to_string(),
        "--config",
        copy.to_str().expect("a path"),
    ]);
    assert!(code == Some(2) && output.contains("the node reads"), "{output}");

    node.write_settings(config.clone().text("http", "request-timeout", "77s"));
    for _ in 0..2 {
        reload(&node, node.id(), 1, "need a restart: http.request-timeout");
    }
    node.write_settings(config);
    reload(&node, node.id(), 0, "Reloaded");
}
