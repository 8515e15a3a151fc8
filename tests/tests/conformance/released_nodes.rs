//! The plugins of a node that an earlier release has stopped keep their versions. See `tests/nodes`.

use crate::common::plugin_ok;
use muster_tests::node::copy_dir;
use muster_tests::target::TcpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;

/// Starts the current binary on a copy of a node, twice. `plugins` are names with their active versions.
fn assert_plugins_keep_their_versions(fixture: &str, plugins: [(&str, &str); 2]) {
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("nodes").join(fixture);
    let directory = TempDir::new().expect("a temporary directory");
    if fixture.join("plugins").exists() {
        copy_dir(&fixture.join("plugins"), directory.path());
    }
    let mut config = Config::new()
        .text("plugins", "directory", &directory.path().to_string_lossy())
        .text("health", "first-delay", "100ms")
        .text("health", "first-spread", "100ms")
        .text("health", "timeout", "10s");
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
        eventually(Duration::from_secs(60), || {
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
