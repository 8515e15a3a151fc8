//! A node that an earlier release has stopped keeps its plugins' versions and its primaries. See `tests/nodes`.

use crate::common::{listed_hosts, plugin_ok, wait_listed};
use muster_tests::cli::muster_at;
use muster_tests::node::copy_dir;
use muster_tests::target::{HttpTarget, TcpTarget};
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

const DEADLINE: Duration = Duration::from_secs(60);
/// The service of the node `failover`.
const DATABASE: &str = "orders-db";

fn fixture_dir(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("nodes").join(name)
}

fn quick_checks() -> Config {
    Config::new()
        .text("health", "first-delay", "100ms")
        .text("health", "first-spread", "100ms")
        .text("health", "timeout", "10s")
}

/// Starts the current binary on a copy of a node, twice. `plugins` are names with their active versions.
fn assert_plugins_keep_their_versions(fixture: &str, plugins: [(&str, &str); 2]) {
    let fixture = fixture_dir(fixture);
    let directory = TempDir::new().expect("a temporary directory");
    if fixture.join("plugins").exists() {
        copy_dir(&fixture.join("plugins"), directory.path());
    }
    let mut config = quick_checks().text("plugins", "directory", &directory.path().to_string_lossy());
    let settings = std::fs::read_to_string(fixture.join("muster.toml")).expect("its settings");
    if let Some(keys) = settings.lines().find_map(|line| line.strip_prefix("plugins.trust-keys = ")) {
        config = config.set("plugins", "trust-keys", keys);
    }
    let mut node = Node::with_data(config, |data| copy_dir(&fixture.join("data"), data));
    assert_active(&node, plugins);
    node.stop();
    node.start_again();
    assert_active(&node, plugins);
}

fn assert_active(node: &Node, plugins: [(&str, &str); 2]) {
    for (name, version) in plugins {
        let target = TcpTarget::open();
        let instance = format!("serviceName={}&ip=127.0.0.1&port={}", name.to_lowercase(), target.port);
        node.post(format!("/nacos/v1/ns/instance?{instance}&ephemeral=false")).ok();
        eventually(DEADLINE, || {
            let probe =
                node.get(format!("/nacos/v3/admin/muster/explain?{instance}")).data()["probe"].clone();
            ensure(probe["last"]["outcome"] == "passed", || format!("{probe}; {}", node.log()))
        });
        let status = plugin_ok(node, &["status", name]);
        let versions = status.lines().filter(|line| line.starts_with("  ") && !line.starts_with("   "));
        let running: Vec<_> = versions.filter(|line| line.contains("calls")).collect();
        let is_active = |line: &str| line.starts_with("  active") && line.contains(&format!("  {version},"));
        assert!(running.first().is_some_and(|line| is_active(line)), "{status}");
        assert!(!status.contains("\n  shadow") && !status.contains("\n  probation"), "{status}");
    }
}

#[test]
fn dropped_in_plugins_of_release_0_7_0_keep_their_versions_and_their_rollback() {
    assert_plugins_keep_their_versions("d3d17eee/unsigned", [("NEW", "0.0.1"), ("BAD", "0.0.1")]);
}

#[test]
fn installed_plugins_of_release_0_7_0_keep_their_versions_and_their_rollback() {
    assert_plugins_keep_their_versions("d3d17eee/signed", [("OWN", "0.0.2"), ("BAD", "0.0.1")]);
}

#[test]
fn dropped_in_plugins_of_release_0_8_0_keep_their_versions_and_their_rollback() {
    assert_plugins_keep_their_versions("3e425ce8/unsigned", [("NEW", "0.0.1"), ("BAD", "0.0.1")]);
}

/// Starts a server of [`DATABASE`] at the address that the node has stored.
fn database_server(host: u8, role: &str) -> HttpTarget {
    let server = HttpTarget::listen(SocketAddr::from(([127, 0, 80, host], 7080)), 200);
    server.set_body(role);
    server
}

/// Asserts that writers get only the promoted server, until each of `servers` has been probed twice more.
fn assert_writers_stay(node: &Node, servers: &[&HttpTarget]) {
    let before: Vec<_> = servers.iter().map(|server| server.requests().len()).collect();
    eventually(DEADLINE, || {
        assert_eq!(listed_hosts(node, DATABASE), ["127.0.80.2:7080=true"]);
        let mut probes = servers.iter().zip(&before).map(|(server, before)| server.requests().len() - before);
        ensure(probes.all(|count| count >= 2), || node.log())
    });
}

#[test]
fn writers_stay_with_the_primary_that_release_0_8_0_has_promoted() {
    let promoted = database_server(2, "primary");
    let standby = database_server(3, "replica");
    let data = fixture_dir("3e425ce8/failover/data");
    let config =
        quick_checks().text("health", "min-interval", "300ms").text("health", "max-interval", "500ms");
    let mut node = Node::with_data(config, |copy| copy_dir(&data, copy));
    assert_writers_stay(&node, &[&promoted, &standby]);
    let (_, listed) = muster_at(&node, &["instance", "list", DATABASE]);
    let is_standby = |line: &str| line.starts_with("127.0.80.3:") && line.contains(" standby ");
    assert!(listed.lines().any(is_standby), "{listed}");

    let former = database_server(1, "primary");
    assert_writers_stay(&node, &[&former, &promoted, &standby]);
    node.stop();
    node.start_again();
    assert_writers_stay(&node, &[&former, &promoted, &standby]);

    // The next failover works too.
    former.set_body("replica");
    assert_writers_stay(&node, &[&former]);
    drop(promoted);
    standby.set_body("primary");
    wait_listed(&node, DATABASE, DEADLINE, &["127.0.80.3:7080=true"]);
}
