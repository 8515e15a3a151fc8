//! A node that an earlier release has stopped keeps its plugins' versions, primaries, drains and sites.
//! See `tests/nodes`.

use crate::common::{listed_hosts, plugin_ok, wait_listed};
use muster_tests::cli::muster_at;
use muster_tests::node::copy_dir;
use muster_tests::ports::free_port;
use muster_tests::target::{HttpTarget, TcpTarget};
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};
use serde_json::{Value, json};
use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use tempfile::TempDir;

const DEADLINE: Duration = Duration::from_secs(60);
/// The node of 0.9.0.
const SHOP: &str = "b7e20847/shop";
/// The node of 0.10.0.
const TEAM: &str = "b0af70af/team";
/// When the node of 0.9.0 recorded its second primary, in seconds since the Unix epoch.
const PROMOTED_AT: u64 = 1_799_170_281;
/// The service with a single primary.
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
fn assert_plugins_keep_their_versions(fixture: &str, plugins: &[(&str, &str)]) {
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

fn assert_active(node: &Node, plugins: &[(&str, &str)]) {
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
    assert_plugins_keep_their_versions("d3d17eee/unsigned", &[("NEW", "0.0.1"), ("BAD", "0.0.1")]);
}

#[test]
fn installed_plugins_of_release_0_7_0_keep_their_versions_and_their_rollback() {
    assert_plugins_keep_their_versions("d3d17eee/signed", &[("OWN", "0.0.2"), ("BAD", "0.0.1")]);
}

#[test]
fn dropped_in_plugins_of_release_0_8_0_keep_their_versions_and_their_rollback() {
    assert_plugins_keep_their_versions("3e425ce8/unsigned", &[("NEW", "0.0.1"), ("BAD", "0.0.1")]);
}

#[test]
fn single_file_plugin_of_release_0_9_0_keeps_its_version() {
    assert_plugins_keep_their_versions(SHOP, &[("ONE", "0.1.0")]);
}

#[test]
fn dropped_in_plugin_of_release_0_10_0_keeps_its_version() {
    assert_plugins_keep_their_versions(TEAM, &[("TEN", "0.1.0")]);
}

/// The servers of [`DATABASE`], at the addresses in `127.0.N.0/24` that a node has stored.
struct Servers(u8);

impl Servers {
    fn start(&self, host: u8, role: &str) -> HttpTarget {
        let server = HttpTarget::listen(SocketAddr::from(([127, 0, self.0, host], 7080)), 200);
        server.set_body(role);
        server
    }

    fn healthy(&self, host: u8) -> String {
        format!("127.0.{}.{host}:7080=true", self.0)
    }

    /// Asserts that writers get only the promoted server, until each of `servers` has been probed twice more.
    fn assert_writers_stay(&self, node: &Node, servers: &[&HttpTarget]) {
        // After a start, the node refuses the list until it has probed the servers.
        eventually(DEADLINE, || {
            let reply = node.get(format!("/nacos/v1/ns/instance/list?serviceName={DATABASE}"));
            ensure(reply.status != 503, || reply.body.clone())
        });
        let before: Vec<_> = servers.iter().map(|server| server.requests().len()).collect();
        eventually(DEADLINE, || {
            assert_eq!(listed_hosts(node, DATABASE), [self.healthy(2)]);
            let mut probes =
                servers.iter().zip(&before).map(|(server, before)| server.requests().len() - before);
            ensure(probes.all(|count| count >= 2), || node.log())
        });
    }
}

/// Starts a copy of a node, with frequent probes.
fn start_copy(fixture: &str, config: Config) -> Node {
    let data = fixture_dir(fixture).join("data");
    let config = config.text("health", "min-interval", "300ms").text("health", "max-interval", "500ms");
    Node::with_data(config, |copy| copy_dir(&data, copy))
}

/// `inspect` sees the node before the former primary returns.
fn assert_writers_stay_with_the_promoted_server(fixture: &str, servers: &Servers, inspect: impl Fn(&Node)) {
    let promoted = servers.start(2, "primary");
    let standby = servers.start(3, "replica");
    let mut node = start_copy(fixture, quick_checks());
    servers.assert_writers_stay(&node, &[&promoted, &standby]);
    let (_, listed) = muster_at(&node, &["instance", "list", DATABASE]);
    let is_standby = |line: &str| line.contains(".3:7080 ") && line.contains(" standby ");
    assert!(listed.lines().any(is_standby), "{listed}");
    inspect(&node);

    let former = servers.start(1, "primary");
    servers.assert_writers_stay(&node, &[&former, &promoted, &standby]);
    node.stop();
    node.start_again();
    servers.assert_writers_stay(&node, &[&former, &promoted, &standby]);

    // The next failover works too.
    former.set_body("replica");
    servers.assert_writers_stay(&node, &[&former]);
    drop(promoted);
    standby.set_body("primary");
    wait_listed(&node, DATABASE, DEADLINE, &[&servers.healthy(3)]);
}

#[test]
fn writers_stay_with_the_primary_that_release_0_8_0_has_promoted() {
    assert_writers_stay_with_the_promoted_server("3e425ce8/failover", &Servers(80), |_| ());
}

#[test]
fn writers_and_readers_keep_the_servers_that_release_0_9_0_has_recorded() {
    assert_writers_stay_with_the_promoted_server(SHOP, &Servers(81), |node| {
        let (_, record) = muster_at(node, &["service", "primary", DATABASE, "-o", "json"]);
        let record: Value = serde_json::from_str(&record).expect("JSON");
        assert_eq!(record["recorded"]["address"], "127.0.81.2:7080");
        assert!(record["since"].as_u64().is_some_and(|since| since / 1000 == PROMOTED_AT), "{record}");

        let readers = node.get("/nacos/v1/ns/instance/list?serviceName=orders-read").value();
        let hosts = readers["hosts"].as_array().expect("hosts");
        let roles: Vec<_> =
            hosts.iter().map(|one| json!([one["ip"], one["metadata"]["muster.fact.role"]])).collect();
        assert_eq!(roles, [json!(["127.0.81.2", "primary"]), json!(["127.0.81.3", "replica"])]);
    });
}

#[test]
fn drain_and_site_of_release_0_9_0_stay_in_effect() {
    let site = format!(
        "[[site]]\nname = 'east'\nurls = ['http://127.0.0.1:{}/nacos']\nnamespace = 'public'\nservice = 'pay*'\n",
        free_port()
    );
    let node = Node::with_data(Config::new().append(&site), |data| {
        copy_dir(&fixture_dir(SHOP).join("data"), data);
        // The file's time is that of the site's last response, and its instances expire an hour after that.
        let saved = File::open(data.join("sites/east.json")).expect("the saved instances");
        #[allow(clippy::disallowed_methods, reason = "the node reads the real date")]
        let now = SystemTime::now();
        saved.set_modified(now).expect("a new time");
    });
    assert_eq!(listed_hosts(&node, "orders"), ["127.0.81.4:8080=true"]);
    assert_eq!(listed_hosts(&node, "payments"), ["127.0.81.9:8080=true"]);
}

#[test]
fn checks_drain_and_saved_instance_of_release_0_10_0_stay_in_effect() {
    let server = Servers(82).start(1, "");
    let secrets = "[plugins.grants.HTTP]\nsecrets = ['probe-token']\n[secrets]\nprobe-token = { env = 'PROBE_TOKEN' }\n";
    let config = Config::new().text("naming", "restart-hold", "300s");
    let config = config.append(secrets).env("PROBE_TOKEN", "Marked-Secret-probe");
    let node = Node::with_data(config, |data| {
        copy_dir(&fixture_dir(TEAM).join("data"), data);
        // Saved instances are served only if their file is less than an hour old.
        let saved = data.join("remembered.jsonl");
        std::fs::write(&saved, std::fs::read(&saved).unwrap()).unwrap();
    });
    assert_eq!(listed_hosts(&node, "cart"), ["127.0.82.1:7080=true"]);
    assert_eq!(listed_hosts(&node, "shop"), ["127.0.82.1:7080=true"]);
    assert!(muster_at(&node, &["site", "list"]).1.contains("service=pay*"));
    let (_, explanation) = muster_at(&node, &["explain", "instance", "shop", "127.0.82.1:7080"]);
    assert!(
        explanation.lines().any(|line| line.contains("timeout") && line.contains("3000")),
        "{explanation}"
    );
    eventually(DEADLINE, || {
        let requests = format!("{:?}", server.requests());
        ensure(requests.contains("Bearer Marked-Secret-probe"), || requests)
    });
    drop(server);
    eventually(DEADLINE, || {
        let saved = node.get("/nacos/v3/admin/ns/instance/list?serviceName=cart").data();
        ensure(saved[0]["healthy"] == false, || saved.to_string())
    });
    // No passing instance replaces it.
    assert_eq!(listed_hosts(&node, "cart"), ["127.0.82.1:7080=true"]);
}
