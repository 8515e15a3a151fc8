//! Rollouts of filters and lookups: a version that would change a list waits for an operator.

use crate::lookup::{fails_to_start, lookup_command, member_config, unused_address, wait_members};
use muster_test_guests::component;
use muster_tests::grpc::{Grpc, setup_in_zone};
use muster_tests::observe::listed_members;
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Node, Request, encode, eventually};
use serde_json::{Value, json};
use std::time::Duration;
use tempfile::TempDir;

const FILTER: &str = "[plugin]\nname = \"guest\"\nkind = \"push-filter\"\n";
const LOOKUP: &str = "[plugin]\nname = \"guest\"\nkind = \"member-lookup\"\n[grants]\nfetch = [\"url\"]\n";
const PLUGINS: &str = "/nacos/v3/admin/muster/plugins";
const TIMEOUT: Duration = Duration::from_secs(120);

/// Returns a plugin directory with the first version.
fn plugin_dir(manifest: &str, guest: &str) -> TempDir {
    let dir = TempDir::with_prefix("muster-lists-").expect("a temporary directory");
    std::fs::write(dir.path().join("guest.toml"), manifest).expect("written");
    std::fs::write(dir.path().join("guest.wasm"), component(guest)).expect("written");
    dir
}

fn with_plugins(config: Config, dir: &TempDir, probation: &str) -> Config {
    config
        .text("plugins", "directory", &dir.path().to_string_lossy())
        .text("plugins", "unsigned", "warn")
        .text("plugins.rollout", "latency-tolerance", "60s")
        .text("plugins.rollout", "probation", probation)
}

/// Waits until a member has joined its group.
pub(crate) fn wait_writable(node: &Node) {
    eventually(TIMEOUT, || {
        let status = node.get("/nacos/v3/admin/muster/status").data();
        ensure(status["writesPossible"]["ok"] == true && status["ready"]["ok"] == true, || status.to_string())
    });
}

/// The members, and the manifest of the plugin under test.
struct Rollouts<'a> {
    nodes: Vec<&'a Node>,
    manifest: &'a str,
}

impl Rollouts<'_> {
    /// Installs a version and returns its digest.
    fn install(&self, guest: &str) -> Value {
        let path = format!("{PLUGINS}/install?manifest={}", encode(self.manifest));
        self.nodes[0].http().send(&Request::new("POST", path).wasm(component(guest))).data()["sha256"].clone()
    }

    fn active(&self) -> Value {
        self.wait_all(|_| true)["versions"][0]["sha256"].clone()
    }

    /// Waits until the plugin's status meets `condition` on every member, and returns that of the first.
    #[track_caller]
    fn wait_all(&self, condition: impl Fn(&Value) -> bool) -> Value {
        eventually(TIMEOUT, || {
            let status = |node: &&Node| node.get(format!("{PLUGINS}/versions?name=guest")).data()[0].clone();
            let all: Vec<Value> = self.nodes.iter().map(status).collect();
            ensure(all.iter().all(&condition), || json!(all).to_string()).map(|()| all[0].clone())
        })
    }

    #[track_caller]
    fn wait_active(&self, version: &Value) {
        self.wait_all(|status| {
            status["versions"][0]["sha256"] == *version && status["versions"][0]["state"] == "active"
        });
    }

    /// Waits until `candidate` is paused with a difference that has these fields, and `active` is in use.
    #[track_caller]
    fn wait_paused(&self, candidate: &Value, active: &Value, expected: &Value) {
        let fields = expected.as_object().expect("an object");
        self.wait_all(|status| {
            let (rollout, none) = (&status["rollout"], Vec::new());
            let is_expected =
                |difference: &Value| fields.iter().all(|(key, value)| difference[key] == *value);
            rollout["stage"] == "paused"
                && rollout["sha256"] == *candidate
                && rollout["differences"].as_array().unwrap_or(&none).iter().any(is_expected)
                && status["versions"][0]["sha256"] == *active
        });
        let status = self.nodes[0].get("/nacos/v3/admin/muster/status").data();
        assert_eq!(status["pausedRollouts"], json!(["guest"]));
    }

    fn command(&self, name: &str) {
        self.nodes[1].post(format!("{PLUGINS}/{name}?name=guest")).data();
    }

    /// Discards the candidate.
    fn discard(&self) {
        self.command("rollback");
        self.wait_all(|status| status["rollout"].is_null());
    }
}

fn addresses<T: ToString>(items: impl IntoIterator<Item = T>) -> Value {
    let mut items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    items.sort();
    json!({"count": items.len(), "items": items})
}

fn instances(ports: &[u16]) -> Value {
    addresses(ports.iter().map(|port| format!("127.0.0.1:{port}")))
}

/// Registers two instances in each zone, or renews them: an idle client expires after 180 s despite its metadata.
fn register_zoned(node: &Node) {
    for (port, zone) in [(1, "a"), (2, "a"), (3, "b"), (4, "b")] {
        let metadata = json!({"zone": zone, "preserved.ip.delete.timeout": "900000", "preserved.heart.beat.timeout": "900000"});
        let query =
            format!("serviceName=zoned&ip=127.0.0.1&port={port}&metadata={}", encode(&metadata.to_string()));
        node.post(format!("/nacos/v1/ns/instance?{query}")).ok();
    }
}

fn subscribe(node: &Node, zone: &str) -> Grpc {
    let client = Grpc::connect(node.grpc()).set_up(&setup_in_zone(zone));
    client.subscribe("zoned", "");
    client
}

#[test]
fn filter_that_changes_a_list_goes_live_only_when_accepted() {
    let dir = plugin_dir(FILTER, "prefers_zone");
    let binding = "[[filter]]\nplugin = \"guest\"\ntimeout = \"5s\"\n";
    let cluster = Cluster::start_with(3, |config| with_plugins(config, &dir, "1s").append(binding));
    register_zoned(cluster.node(0));
    muster_tests::observe::wait_all_list_ports(&cluster, "zoned", &[1, 2, 3, 4], TIMEOUT);
    // Only their own members know them, and the versions are installed through the third.
    let (in_a, in_c) = (subscribe(cluster.node(1), "a"), subscribe(cluster.node(2), "c"));
    let rollouts = Rollouts { nodes: cluster.all().collect(), manifest: FILTER };
    let first = rollouts.active();

    for (defect, subscriber, gained, lost) in [
        ("no-fallback", "127.0.0.1 (zone=c)", &[][..], &[1, 2, 3, 4][..]),
        ("other-zone", "127.0.0.1 (zone=a)", &[3, 4], &[1, 2]),
        ("only-one", "127.0.0.1 (zone=a)", &[], &[2]),
        ("counts-unhealthy", "127.0.0.1 (zone=a) (if its instances turned unhealthy)", &[], &[3, 4]),
    ] {
        let candidate = rollouts.install(&format!("prefers_zone:{defect}"));
        let difference = json!({"service": "zoned", "subscriber": subscriber, "gained": instances(gained), "lost": instances(lost)});
        rollouts.wait_paused(&candidate, &first, &difference);
        rollouts.discard();
        register_zoned(cluster.node(0));
    }
    rollouts.install("prefers_zone:traps-if-empty");
    rollouts.wait_all(|status| {
        status["rollout"].is_null() && status["failed"].to_string().contains("if the list is empty")
    });

    let equivalent = rollouts.install("prefers_zone:equivalent");
    rollouts.wait_active(&equivalent);
    rollouts.wait_all(|status| status["rollout"].is_null());
    for (client, count) in [(&in_a, 2), (&in_c, 4)] {
        let pushes = client.received_of("NotifySubscriberRequest");
        let is_right = |hosts: Vec<String>| hosts.len() == count && hosts[0] == "127.0.0.1:1=true";
        assert!(pushes.iter().all(|push| is_right(push.hosts())), "{pushes:?}");
    }

    let accepted = rollouts.install("prefers_zone:other-zone");
    rollouts.wait_paused(&accepted, &equivalent, &json!({"kind": "filter"}));
    rollouts.command("accept");
    in_a.wait_push(TIMEOUT, "zoned", &["127.0.0.1:3=true", "127.0.0.1:4=true"]);
    rollouts.wait_all(|status| status["rollout"].is_null() && status["versions"][0]["sha256"] == accepted);
}

#[test]
fn lookup_that_changes_the_members_goes_live_only_when_accepted() {
    let (dir, source) = (plugin_dir(LOOKUP, "fetches_members"), HttpTarget::open(200));
    let members = [member_config(), member_config(), member_config()];
    let all = members.clone().map(|(_, address)| address);
    source.set_body(&all.join("\n"));
    let url = format!("http://127.0.0.1:{}/", source.port);
    let nodes = members.map(|(config, _)| {
        let config = config.text("lookup", "type", "guest").text("lookup.settings", "url", &url);
        Node::with(with_plugins(config, &dir, "10m").text("lookup", "max-interval", "1s"))
    });
    nodes.iter().for_each(wait_writable);
    let rollouts = Rollouts { nodes: nodes.iter().collect(), manifest: LOOKUP };
    let first = rollouts.active();
    let grpc_ports = nodes.each_ref().map(|node| format!("127.0.0.1:{}", node.port() + 1_000));
    let none: &[String] = &[];

    for (defect, added, dropped) in [
        ("grpc-port", &grpc_ports[..], &all[..]),
        ("first-only", none, &all[1..]),
        ("two-ports", &grpc_ports, none),
    ] {
        let candidate = rollouts.install(&format!("fetches_members:{defect}"));
        rollouts.wait_paused(
            &candidate,
            &first,
            &json!({"added": addresses(added), "dropped": addresses(dropped)}),
        );
        rollouts.discard();
        assert!(nodes.iter().all(|node| listed_members(node).len() == 3), "{defect}");
    }

    let omitting = rollouts.install("fetches_members:first-only");
    rollouts.wait_paused(&omitting, &first, &json!({"fault": "lookup:live"}));
    rollouts.discard();

    let fourth = unused_address();
    source.set_body(&format!("{}\n{fourth}", all.join("\n")));
    nodes.iter().for_each(|node| wait_members(node, &[&all[0], &all[1], &all[2], &fourth], TIMEOUT));

    // The source does not change, so the new version must not get the old one's cookie.
    let accepted = rollouts.install("fetches_members:first-three");
    rollouts.wait_paused(&accepted, &first, &json!({"dropped": addresses([&fourth])}));
    rollouts.command("accept");
    rollouts.wait_active(&accepted);
    nodes.iter().for_each(|node| wait_members(node, &[&all[0], &all[1], &all[2]], TIMEOUT));
}

#[test]
fn installed_lookup_must_be_copied_for_a_start_with_an_empty_data_directory() {
    let (source, (config, address)) = (HttpTarget::open(200), member_config());
    source.set_body(&address);
    let dir = TempDir::with_prefix("muster-lists-").expect("a temporary directory");
    let config = with_plugins(config, &dir, "1s")
        .set("cluster", "bootstrap-expect", "1")
        .text("lookup", "type", "address-server")
        .text("lookup.settings", "url", &format!("http://127.0.0.1:{}/", source.port));
    let mut node = Node::with(config.clone());
    wait_writable(&node);
    let expect = |node: &Node, args: &[&str], warns: bool| {
        let (code, text) = lookup_command(node, args);
        let warning = format!("not in plugins.directory on {address}");
        assert!(code == Some(0) && text.contains(&warning) == warns, "{args:?}: {code:?} {text}");
    };
    expect(&node, &["show"], false);
    let rollouts = Rollouts { nodes: vec![&node], manifest: LOOKUP };
    rollouts.wait_active(&rollouts.install("fetches_members"));

    let config = config.text("lookup", "type", "guest");
    node.write_settings(config.clone());
    expect(&node, &["switch", "guest"], true);
    let (_, log) = fails_to_start(&config.text("http", "bind", &unused_address()));
    assert!(log.contains("copy its files into plugins.directory"), "{log}");

    std::fs::write(dir.path().join("guest.toml"), LOOKUP).expect("written");
    std::fs::write(dir.path().join("guest.wasm"), component("fetches_members")).expect("written");
    expect(&node, &["show"], false);
    node.stop();
    node.delete_data();
    node.start_again();
}

#[test]
fn the_file_of_a_lookup_runs_provisionally_without_a_quorum_and_yields_afterwards() {
    let (dir, source) = (plugin_dir(LOOKUP, "fetches_members"), HttpTarget::open(200));
    let members = [member_config(), member_config()];
    source.set_body(&members.clone().map(|(_, address)| address).join("\n"));
    let url = format!("http://127.0.0.1:{}/", source.port);
    let mut nodes = members.map(|(config, _)| {
        let config = config.text("lookup", "type", "guest").text("lookup.settings", "url", &url);
        Node::with(with_plugins(config, &dir, "1s").set("cluster", "bootstrap-expect", "2"))
    });
    nodes.iter().for_each(wait_writable);
    // A second version shows that the cluster has recorded one.
    let rollouts = Rollouts { nodes: nodes.iter().collect(), manifest: LOOKUP };
    let recorded = rollouts.install("fetches_members:first-three");
    rollouts.wait_active(&recorded);

    nodes[1].stop();
    eventually(TIMEOUT, || {
        let status = nodes[0].get("/nacos/v3/admin/muster/status").data();
        ensure(status["writesPossible"]["ok"] == false, || status.to_string())
    });
    std::fs::write(dir.path().join("guest.wasm"), component("fetches_members:first-only")).expect("written");
    let alone = Rollouts { nodes: vec![&nodes[0]], manifest: LOOKUP };
    alone.wait_all(|status| status["obstacle"].as_str().is_some_and(|text| text.contains("provisionally")));
    let file = alone.active();
    assert_ne!(file, recorded);

    nodes[1].start_again();
    let rollouts = Rollouts { nodes: nodes.iter().collect(), manifest: LOOKUP };
    rollouts.wait_paused(&file, &recorded, &json!({"kind": "lookup"}));
}
