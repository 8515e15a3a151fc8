//! Plugins that keep failing are reported, and secrets are reloaded when their files change.

use muster_test_guests::component;
use muster_tests::grpc::{Grpc, setup_in_zone, subscription};
use muster_tests::node::binary;
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, encode, eventually};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);
const HOOK_FAILING: &str = r#"muster_hook_failing{hook="webhook"}"#;
const FILTER: &str = "[[filter]]\nplugin = \"guest\"\nservice = \"zoned\"\ntimeout = \"5s\"\n";

/// Creates a plugin directory with these kinds and guests, all named `guest`.
fn plugin_dir(guests: &[(&str, &str, &str)]) -> (TempDir, Config) {
    let dir = TempDir::with_prefix("muster-failures-").expect("a temporary directory");
    for (kind, guest, grants) in guests {
        let manifest = format!("[plugin]\nname = \"guest\"\nkind = \"{kind}\"\n[grants]\n{grants}\n");
        std::fs::write(dir.path().join(format!("{kind}.toml")), manifest).expect("written");
        std::fs::write(dir.path().join(format!("{kind}.wasm")), component(guest)).expect("written");
    }
    let config = Config::new().text("plugins", "directory", &dir.path().to_string_lossy());
    let timers =
        [("first-delay", "100ms"), ("first-spread", "100ms"), ("max-interval", "500ms"), ("timeout", "20s")];
    (dir, timers.into_iter().fold(config, |config, (key, value)| config.text("health", key, value)))
}

/// Registers 127.0.0.1:1 in zone `a` and 127.0.0.1:2 in zone `b`.
fn register_zones(node: &Node) {
    for (port, zone) in [(1, "a"), (2, "b")] {
        let metadata = encode(&json!({"zone": zone, "preserved.ip.delete.timeout": "600000", "preserved.heart.beat.timeout": "600000"}).to_string());
        node.post(format!(
            "/nacos/v1/ns/instance?serviceName=zoned&ip=127.0.0.1&port={port}&metadata={metadata}"
        ))
        .ok();
    }
}

fn set_checker(node: &Node, checker: &Value) {
    let query = "serviceName=checked&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true";
    node.put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={}", encode(&checker.to_string()))).ok();
}

fn register_checked(node: &Node, checker: &Value, port: u16) {
    node.post("/nacos/v1/ns/service?serviceName=checked").ok();
    set_checker(node, checker);
    node.post(format!("/nacos/v1/ns/instance?serviceName=checked&ip=127.0.0.1&port={port}&ephemeral=false"))
        .ok();
}

/// Subscribes to `zoned` on a connection with an application's label, as the SDKs send it.
fn subscribe(node: &Node, zone: &str) -> (Grpc, Vec<String>) {
    let client = Grpc::connect(node.grpc()).set_up(&setup_in_zone(zone));
    let hosts = client.call("SubscribeServiceRequest", &subscription("zoned", "")).hosts();
    (client, hosts)
}

fn muster(node: &Node, args: &[&str]) -> (Option<i32>, String) {
    let output =
        Command::new(binary()).args(args).env("MUSTER_SERVER", format!("http://{}", node.addr)).output();
    let output = output.expect("muster runs");
    (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
fn lasting_failures_of_every_kind_show_in_status_and_log_until_they_end() {
    let (source, guests) =
        (HttpTarget::open(200), [("health-check", "panics", ""), ("push-filter", "prefers_zone", "")]);
    let (_dir, config) = plugin_dir(&guests);
    let (member, address) = (muster_tests::ports::free_port(), "127.0.0.1");
    source.set_body(&format!("{address}:{member}"));
    let config = config
        .text("http", "bind", &format!("{address}:{member}"))
        .text("lookup", "type", "address-server")
        .text("lookup", "max-interval", "1s")
        .text("lookup.settings", "url", &format!("http://127.0.0.1:{}/", source.port));
    let hook = format!(
        "[[hook]]\nplugin = 'webhook'\nevents = ['config.published']\nretry-delay = '100ms'\n\
         settings = {{ url = 'http://127.0.0.1:{}/' }}\n",
        source.port
    );
    let node = Node::with(config.append(FILTER).append(&hook));
    source.set_status(404);
    muster_tests::requests::publish(&node, "undelivered", "x");
    register_zones(&node);
    register_checked(&node, &json!({"type": "guest"}), 7);
    let _subscriber = subscribe(&node, "trap");
    let failures = || node.get("/nacos/v3/admin/muster/status").data()["pluginFailures"].clone();
    let wait_for_total = |total: u64| {
        eventually(TIMEOUT, || {
            let seen = failures();
            ensure(seen["total"] == total, || seen.to_string()).map(|()| seen)
        })
    };

    let seen = wait_for_total(4);
    assert!(node.metric(HOOK_FAILING) > 0.0);
    let fields = |item: &Value| {
        json!([item["kind"], item["plugin"], item["code"], item["serviceName"], item["target"]])
    };
    assert_eq!(
        seen["items"].as_array().expect("a list").iter().map(fields).collect::<Vec<_>>(),
        [
            json!(["lookup", "address-server", "lookup.failed", null, null]),
            json!(["check", "guest", "plugin.trap", "checked", "127.0.0.1:7"]),
            json!(["filter", "guest", "plugin.trap", "zoned", "127.0.0.1"]),
            json!(["hook", "webhook", "hook.failed", null, "webhook"]),
        ]
    );
    assert!(seen["items"][0]["since"].as_u64() > Some(1_700_000_000_000), "{seen}");
    let (code, text) = muster(&node, &["status"]);
    assert_eq!(code, Some(1), "{text}");
    for part in [
        "the lookup address-server has failed",
        "status 404",
        "the hook webhook (webhook) has failed",
        "gets no verdicts from its check for 1 of its instances",
        "the filter guest for subscriber 127.0.0.1 of public/DEFAULT_GROUP/zoned has failed",
    ] {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
    let is_logged =
        |line: &str| line.contains("health check gives no verdicts") && line.contains("127.0.0.1:7");
    eventually(TIMEOUT, || ensure(node.log().lines().any(is_logged), || node.log()));
    assert!(node.log().contains("plugin keeps failing"), "{}", node.log());

    source.set_status(200);
    assert_eq!(wait_for_total(2)["items"][0]["kind"], "check");
    assert!(node.metric(HOOK_FAILING) < 1.0);
}

/// Replaces the files in `dir` as the kubelet does: each is a link through `..data`, which is swapped.
fn project(dir: &Path, version: &str, files: &[(&str, &str)]) {
    std::fs::create_dir(dir.join(version)).expect("created");
    for (name, text) in files {
        std::fs::write(dir.join(version).join(name), text).expect("written");
        if !dir.join(name).is_symlink() {
            std::os::unix::fs::symlink(format!("..data/{name}"), dir.join(name)).expect("linked");
        }
    }
    std::os::unix::fs::symlink(version, dir.join("..data_tmp")).expect("linked");
    std::fs::rename(dir.join("..data_tmp"), dir.join("..data")).expect("swapped");
}

#[test]
fn checks_and_filters_use_a_changed_secret_file_without_a_signal() {
    let (target, secrets) =
        (HttpTarget::open(200), TempDir::with_prefix("muster-secrets-").expect("a directory"));
    project(secrets.path(), "v1", &[("token", "Marked-Secret-old"), ("zone", "a")]);
    let file = |name: &str| format!("{{ file = {:?} }}", secrets.path().join(name));
    let (_dir, config) = plugin_dir(&[("push-filter", "prefers_zone", "")]);
    let config = config.set("secrets", "token", &file("token")).set("secrets", "zone", &file("zone")).set(
        "plugins.grants.HTTP",
        "secrets",
        "[\"token\"]",
    );
    let node =
        Node::with(config.append(&format!("{FILTER}settings = {{ secret-zone = \"secret:zone\" }}\n")));
    register_zones(&node);
    let checker = json!({"type": "HTTP", "headers": "X-Token:${secret.token}", "token": "secret:token"});
    register_checked(&node, &checker, target.port);
    let wait_for_token = |token: &str| {
        let is_sent = || {
            target.requests().iter().any(|request| request.headers.iter().any(|(_, value)| value == token))
        };
        eventually(TIMEOUT, || ensure(is_sent(), || "the token was not sent".into()));
    };
    wait_for_token("Marked-Secret-old");
    let (subscriber, hosts) = subscribe(&node, "");
    assert_eq!(hosts, ["127.0.0.1:1=true"]);

    project(secrets.path(), "v2", &[("token", "Marked-Secret-new"), ("zone", "b")]);
    wait_for_token("Marked-Secret-new");
    subscriber.wait_push(TIMEOUT, "zoned", &["127.0.0.1:2=true"]);
}

#[test]
fn connection_labels_reach_filters_below_the_labels_of_the_network() {
    let (_dir, config) = plugin_dir(&[("push-filter", "prefers_zone", "")]);
    let node = Node::with(config.append(FILTER));
    register_zones(&node);
    let (subscriber, hosts) = subscribe(&node, "a");
    assert_eq!(hosts, ["127.0.0.1:1=true"]);
    assert_eq!(muster(&node, &["plugin", "label", "127.0.0.0/8", "tier=web"]).0, Some(0));
    let (_, text) = muster(&node, &["explain", "subscriber", "zoned", "127.0.0.1"]);
    assert!(text.contains("labels tier=web from 127.0.0.0/8, labels zone=a from its connection"), "{text}");
    assert_eq!(
        subscribe(&node, "b").1,
        ["127.0.0.1:2=true"],
        "labels belong to a connection, not to an address"
    );

    assert_eq!(muster(&node, &["plugin", "label", "127.0.0.0/8", "zone=b"]).0, Some(0));
    subscriber.wait_push(TIMEOUT, "zoned", &["127.0.0.1:2=true"]);
}
