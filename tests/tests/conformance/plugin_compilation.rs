//! A node compiles a bundled plugin only when something uses it.

use muster_tests::requests::register;
use muster_tests::target::{HttpTarget, TcpTarget};
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, encode, eventually};
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(120);

fn with_cache(cache: &Path) -> Config {
    Config::new().text("plugins", "cache-dir", &cache.join("code").to_string_lossy())
}

fn compiled(cache: &Path) -> usize {
    let files = std::fs::read_dir(cache.join("code")).expect("the cache").flatten();
    files.filter(|file| file.path().extension().is_some_and(|extension| extension == "cwasm")).count()
}

#[test]
fn start_compiles_only_what_the_settings_and_stored_checks_name() {
    let [first, second] = [(); 2].map(|()| TempDir::new().expect("a temporary directory"));
    let without_probes = |cache: &TempDir| with_cache(cache.path()).text("health", "first-delay", "1h");
    let mut node = Node::with(without_probes(&first));
    let plugins = node.get("/nacos/v3/admin/muster/plugins").data();
    let http = plugins.as_array().expect("a list").iter().find(|plugin| plugin["name"] == "HTTP");
    assert!(http.is_some_and(|http| http["settings"][0]["key"].is_string()), "{plugins}");
    assert_eq!(compiled(first.path()), 1, "only the lookup");

    let target = HttpTarget::open(200);
    register(&node, "s", "127.0.0.1", target.port, "&ephemeral=false");
    let cluster = "serviceName=s&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true";
    node.put(format!("/nacos/v1/ns/cluster?{cluster}&healthChecker={}", encode(r#"{"type":"HTTP"}"#))).ok();
    assert_eq!(compiled(first.path()), 2, "HTTP has validated its settings");

    node.stop();
    node.start_again_with(without_probes(&second));
    assert_eq!(compiled(second.path()), 2, "the lookup and the stored check");
}

#[test]
fn every_check_is_ready_for_a_second_opinion() {
    let cache = TempDir::new().expect("a temporary directory");
    let node = Node::with(with_cache(cache.path()).set("health", "second-opinions", "1"));
    let plugins = node.get("/nacos/v3/admin/muster/plugins").data();
    let checks = plugins.as_array().expect("a list").iter().filter(|plugin| plugin["kind"] == "health-check");
    // The interpreter takes too long, so it waits for its first use.
    let checks = checks.filter(|plugin| plugin["name"] != "SCRIPT");
    assert_eq!(compiled(cache.path()), checks.count() + 1, "the checks and the lookup");
}

#[test]
fn check_that_waits_for_its_plugin_never_makes_an_instance_unhealthy() {
    let cache = TempDir::new().expect("a temporary directory");
    // Compiling takes several of these timeouts.
    let config = with_cache(cache.path())
        .set("health", "fall", "1")
        .text("health", "timeout", "100ms")
        .text("health", "first-delay", "100ms")
        .text("health", "first-spread", "100ms");
    let (node, target) = (Node::with(config), TcpTarget::open());
    register(&node, "s", "127.0.0.1", target.port, "&ephemeral=false");
    let explain = format!("/nacos/v3/admin/muster/explain?serviceName=s&ip=127.0.0.1&port={}", target.port);
    let first_result = eventually(TIMEOUT, || {
        let last = node.get(&explain).data()["probe"]["last"].clone();
        ensure(last.is_object(), || "no probe has ended".into()).map(|()| last)
    });
    // A fast machine may have compiled it in time.
    assert!(
        ["inconclusive", "passed"].iter().any(|outcome| first_result["outcome"] == *outcome),
        "{first_result}"
    );
    eventually(TIMEOUT, || {
        let probe = node.get(&explain).data()["probe"].clone();
        ensure(probe["last"]["outcome"] == "passed", || probe.to_string())
    });
}
