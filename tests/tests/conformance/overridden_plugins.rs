//! A user's plugin wins over a bundled one whose name was still free in an earlier release.

use crate::common::plugin_ok;
use muster_tests::target::TcpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, Reply, encode, eventually};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

/// Writes the archived `TCP` check under the name `DNS`. Unlike the bundled `DNS`, it passes on any open port.
fn write_plugin(dir: &Path, version: &str) -> String {
    let museum = Path::new(env!("CARGO_MANIFEST_DIR")).join("museum/0.1.7/health-check.wasm");
    let mut wasm = std::fs::read(museum).expect("the archived component");
    let at = wasm.windows(8).position(|bytes| bytes == b"TCP0.1.0").expect("its name and version");
    wasm[at..at + 8].copy_from_slice(format!("DNS{version}").as_bytes());
    let manifest = "[plugin]\nname = \"DNS\"\nkind = \"health-check\"\n[grants]\ndial = true\n";
    std::fs::write(dir.join("dns.toml"), format!("{manifest}[limits]\nconnections = 64\n")).expect("written");
    std::fs::write(dir.join("dns.wasm"), wasm).expect("written");
    dir.join("dns.wasm").to_string_lossy().into_owned()
}

fn config(directory: &Path) -> Config {
    Config::new()
        .text("plugins", "directory", &directory.to_string_lossy())
        .text("plugins", "unsigned", "warn")
        .text("plugins.rollout", "probation", "1s")
        .text("health", "first-delay", "100ms")
        .text("health", "first-spread", "100ms")
        .text("health", "timeout", "10s")
}

fn select_check(node: &Node) -> Reply {
    let cluster = "serviceName=s&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true";
    node.put(format!("/nacos/v1/ns/cluster?{cluster}&healthChecker={}", encode(r#"{"type":"DNS"}"#)))
}

#[track_caller]
fn assert_passes(node: &Node, port: u16) {
    eventually(Duration::from_secs(60), || {
        let explain = format!("/nacos/v3/admin/muster/explain?serviceName=s&ip=127.0.0.1&port={port}");
        let verdict = node.get(explain).data()["probe"]["last"].clone();
        ensure(verdict["outcome"] == "passed", || format!("{verdict}; {}", node.log()))
    });
}

/// Uses the plugin on a node of `first_program`, then starts the current binary on that node's data.
fn assert_own_plugin_wins(first_program: Option<&PathBuf>) {
    // Lower than the version of the bundled plugin.
    let version = "0.0.1";
    for is_installed in [true, false] {
        let [directory, elsewhere] = [(); 2].map(|()| TempDir::new().expect("a temporary directory"));
        let file = write_plugin(if is_installed { elsewhere.path() } else { directory.path() }, version);
        let mut node = Node::with(config(directory.path()).with_program(first_program.cloned()));
        if is_installed {
            plugin_ok(&node, &["install", &file, "--wait"]);
        }
        let target = TcpTarget::open();
        node.post("/nacos/v1/ns/service?serviceName=s").ok();
        select_check(&node).ok();
        node.post(format!(
            "/nacos/v1/ns/instance?serviceName=s&ip=127.0.0.1&port={}&ephemeral=false",
            target.port
        ))
        .ok();
        assert_passes(&node, target.port);

        node.stop();
        node.start_again_with(config(directory.path()));
        assert_passes(&node, target.port);
        let status = plugin_ok(&node, &["status", "DNS"]);
        assert!(status.contains(version) && !status.contains("rolled back"), "{status}");
    }
}

#[test]
fn own_plugin_wins_when_installed_or_in_the_directory() {
    assert_own_plugin_wins(None);
}

#[test]
fn own_plugin_wins_when_dropped_into_the_directory_of_a_running_node() {
    let directory = TempDir::new().expect("a temporary directory");
    let node = Node::with(config(directory.path()));
    // Only the user's plugin accepts a check without a name.
    node.post("/nacos/v1/ns/service?serviceName=s").ok();
    assert_eq!(select_check(&node).status, 400);
    write_plugin(directory.path(), "0.0.1");
    eventually(Duration::from_secs(120), || ensure(select_check(&node).status == 200, || node.log()));
}

#[test]
#[ignore = "needs the last release; the suite `upgrade` builds it"]
fn own_plugin_of_the_last_release_still_wins() {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let release = std::env::var_os("MUSTER_RELEASE_BIN").expect("MUSTER_RELEASE_BIN names the release");
    assert_own_plugin_wins(Some(&release.into()));
}
