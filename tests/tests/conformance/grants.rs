//! Granting and revoking a health check's secrets and extra hosts at runtime.

use crate::common::{plugin, plugin_ok, secs};
use muster_test_guests::component;
use muster_tests::requests::register_persistent;
use muster_tests::target::{HttpTarget, TcpTarget};
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, encode, eventually, never};
use serde_json::{Value, json};
use std::time::Duration;
use tempfile::TempDir;

const MANIFEST: &str = "[plugin]\nname = \"guest\"\nkind = \"health-check\"\n[grants]\ndial = true\n\
    fetch = [\"url\"]\nhosts = [\"127.0.0.0/8:*\"]\n";
const SECRET: &str = "Marked-Secret-of-the-check";
/// Timeout for a command to take effect on a busy machine.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// One verdict causes a health transition, so a single wrong verdict is visible.
fn config(dir: &TempDir) -> Config {
    std::fs::write(dir.path().join("guest.wasm"), component("reaches_beyond")).expect("written");
    std::fs::write(dir.path().join("guest.toml"), MANIFEST).expect("written");
    let mut config = Config::new()
        .text("plugins", "directory", &dir.path().to_string_lossy())
        .set("plugins", "cluster-grants", "true")
        .text("secrets", "probe", SECRET)
        .text("secrets", "by-file", "Marked-Secret-of-the-file")
        .set("plugins.grants.HTTP", "secrets", "[\"by-file\"]")
        .set("health", "rise", "1")
        .set("health", "fall", "1");
    for (key, value) in
        [("first-delay", "100ms"), ("first-spread", "100ms"), ("max-interval", "500ms"), ("timeout", "2s")]
    {
        config = config.text("health", key, value);
    }
    config
}

fn grants(node: &Node, name: &str) -> Value {
    node.get(format!("/nacos/v3/admin/muster/plugins/grants?name={name}")).data()[0].clone()
}

/// Stores the checker of a service. Returns the response status and body.
fn store_checker(node: &Node, service: &str, checker: &Value) -> (u16, String) {
    node.post(format!("/nacos/v1/ns/service?serviceName={service}"));
    let query = format!("serviceName={service}&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true");
    let checker = encode(&checker.to_string());
    let response = node.put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={checker}"));
    (response.status, response.body.replace('\\', ""))
}

fn is_healthy(node: &Node, service: &str) -> bool {
    let list = node.get(format!("/nacos/v3/admin/ns/instance/list?serviceName={service}")).data();
    list[0]["healthy"] == true
}

#[track_caller]
fn wait_for_explanation(node: &Node, service: &str, port: u16, text: &str) {
    let instance = format!("serviceName={service}&ip=127.0.0.1&port={port}");
    eventually(COMMAND_TIMEOUT, || {
        let output = node.get(format!("/nacos/v3/admin/muster/explain?{instance}")).body;
        if output.contains(text) { Ok(()) } else { Err(output) }
    });
}

/// A check contacts a host other than its target: denied, granted, revoked, granted again, and after a
/// restart.
#[test]
fn host_is_granted_and_revoked_without_a_restart() {
    let dir = TempDir::with_prefix("muster-grants-").expect("a temporary directory");
    let mut node = Node::with(config(&dir));
    let (target, extra_host) = (TcpTarget::open(), HttpTarget::open(200));
    let address = format!("127.0.0.1:{}", extra_host.port);
    let checker = json!({"type": "guest", "what": "gives-up url", "url": format!("http://{address}/")});
    assert_eq!(store_checker(&node, "asks-beyond", &checker).0, 200);
    register_persistent(&node, "asks-beyond", target.port, false);
    wait_for_explanation(&node, "asks-beyond", target.port, "[plugins.grants.guest]");
    assert!(!is_healthy(&node, "asks-beyond") && extra_host.requests().is_empty());

    let output = plugin_ok(&node, &["grant", "guest", "--hosts", &address]);
    assert!(output.contains(&format!("effective       hosts {address}; secrets -")), "{output}");
    eventually(COMMAND_TIMEOUT, || ensure(is_healthy(&node, "asks-beyond"), || "still unhealthy".into()));

    // When denied, the guest returns an inconclusive verdict, which leaves health unchanged.
    plugin_ok(&node, &["revoke", "guest", "--hosts", &address]);
    wait_for_explanation(&node, "asks-beyond", target.port, "[plugins.grants.guest]");
    let requests = extra_host.requests().len();
    never(secs(2.0), || ensure(is_healthy(&node, "asks-beyond"), || "it became unhealthy".into()));
    assert_eq!(extra_host.requests().len(), requests, "contacted after the grant was revoked");

    let wide = "10.0.0.0/8:443";
    plugin_ok(&node, &["grant", "guest", "--hosts", &format!("{address},{wide}")]);
    node.stop();
    node.start_again();
    let actual = grants(&node, "guest");
    assert_eq!(actual["byCluster"]["hosts"], json!([wide, address]), "{actual}");
    assert_eq!(
        actual["inForce"]["hosts"],
        json!([address]),
        "its manifest does not ask for the other: {actual}"
    );
    eventually(COMMAND_TIMEOUT, || {
        ensure(extra_host.requests().len() > requests, || "not contacted after the restart".into())
    });
    plugin_ok(&node, &["grant", "guest", "--clear"]);
    let actual = grants(&node, "guest");
    assert_eq!(
        (&actual["byCluster"]["hosts"], &actual["inForce"]["hosts"]),
        (&json!([]), &json!([])),
        "{actual}"
    );
}

/// A service's checker refers to a secret: rejected when stored, then granted, then revoked.
#[test]
fn checker_with_an_ungranted_secret_is_rejected() {
    let dir = TempDir::with_prefix("muster-grants-").expect("a temporary directory");
    let node = Node::with(config(&dir));
    let target = HttpTarget::open(200);
    let checker = |name: &str| {
        let token = "Authorization:Bearer ${secret.token}";
        json!({"type": "HTTP", "headers": token, "token": format!("secret:{name}")})
    };
    assert_eq!(store_checker(&node, "by-file", &checker("by-file")).0, 200, "granted by the settings");
    let (status, output) = store_checker(&node, "with-secret", &checker("probe"));
    assert_eq!(status, 400, "{output}");
    for part in [
        "add to [plugins.grants.HTTP] in the node's settings: secrets = [\"probe\"]",
        "muster plugin grant HTTP --secrets probe",
    ] {
        assert!(output.contains(part), "{output}");
    }
    for (args, reason) in [
        (&["grant", "HTTP", "--secrets", "absent"][..], "there is no secret named \"absent\""),
        (&["grant", "HTTP", "--hosts", "auth.example"], "\"auth.example\" is not a host with ports"),
        (&["grant", "HTPP", "--secrets", "probe"], "there is no plugin \"HTPP\" among the health-checks"),
        (&["grant", "HTTP"], "at least one of them is needed"),
    ] {
        let (succeeded, output) = plugin(&node, args);
        assert!(!succeeded && output.contains(reason), "{args:?}: {output}");
    }

    let output = plugin_ok(&node, &["grant", "HTTP", "--secrets", "probe"]);
    assert!(output.contains("secrets by-file, probe"), "{output}");
    assert_eq!(store_checker(&node, "with-secret", &checker("probe")).0, 200);
    register_persistent(&node, "with-secret", target.port, false);
    eventually(COMMAND_TIMEOUT, || ensure(is_healthy(&node, "with-secret"), || "still unhealthy".into()));
    let requests = target.requests();
    let sent = requests[0].headers.iter().find(|(name, _)| name == "authorization").map(|(_, value)| value);
    assert_eq!(sent.map(String::as_str), Some(format!("Bearer {SECRET}").as_str()));

    let output = plugin_ok(&node, &["revoke", "HTTP", "--all"]);
    assert!(output.contains("effective       hosts -; secrets by-file"), "{output}");
    wait_for_explanation(&node, "with-secret", target.port, "HTTP is not granted the secret");
    let requests = target.requests().len();
    target.set_status(500);
    never(secs(2.0), || ensure(is_healthy(&node, "with-secret"), || "it became unhealthy".into()));
    assert_eq!(target.requests().len(), requests, "contacted after the grant was revoked");
    let outputs = [plugin_ok(&node, &["grants"]), grants(&node, "HTTP").to_string(), node.log()];
    assert!(outputs.iter().all(|text| !text.contains(SECRET)), "{outputs:?}");
}
