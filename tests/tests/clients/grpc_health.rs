//! The bundled `GRPC` check against a third-party gRPC server.

use crate::common::secs;
use muster_tests::config::Config;
use muster_tests::process::{Process, build_folder};
use muster_tests::tls::{Files, issuer};
use muster_tests::wait::hold;
use muster_tests::{Node, encode, eventually, name};
use serde_json::{Value, json};
use std::io::Write;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// The Python server and a node that checks it.
struct Scene {
    server: Process,
    _home: TempDir,
    port: String,
    node: Node,
}

impl Scene {
    fn new(node: Node, arguments: &[String]) -> Self {
        let python = build_folder().join("../clients/python-3/bin/python");
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/grpc-health/server.py");
        let home = TempDir::new().expect("a temporary folder");
        let server = Process::start_with_input(Command::new(python).arg(script).args(arguments), home.path());
        let port = eventually(secs(30.0), || server.log.line("port ").ok_or_else(|| server.log.text()));
        let port = port.trim_start_matches("port ").to_owned();
        Self { server, _home: home, port, node }
    }

    /// Creates a service with the server as its only instance and these check settings.
    fn register(&self, settings: &Value) -> String {
        let (node, port, service) = (&self.node, &self.port, name("rpc"));
        node.post(format!("/nacos/v1/ns/service?serviceName={service}")).ok();
        let query =
            format!("serviceName={service}&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true");
        let checker = encode(&settings.to_string());
        node.put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={checker}")).ok();
        let query = format!("serviceName={service}&ip=127.0.0.1&port={port}&ephemeral=false&healthy=false");
        node.post(format!("/nacos/v1/ns/instance?{query}")).ok();
        service
    }

    /// Waits for a probe with this outcome and code, and returns its message.
    fn wait(&self, service: &str, outcome: &str, code: &str) -> String {
        let query = format!("serviceName={service}&ip=127.0.0.1&port={}", self.port);
        eventually(secs(30.0), || {
            let answer = self.node.get(format!("/nacos/v3/admin/muster/explain?{query}")).data();
            let last = &answer["probe"]["last"];
            hold(last["outcome"] == outcome && last["code"] == code, || last.to_string())?;
            Ok::<_, String>(last["message"].as_str().unwrap_or_default().to_owned())
        })
    }
}

#[test]
fn a_server_is_healthy_as_it_says_itself() {
    let mut scene = Scene::new(Node::start(), &[]);
    let mut input = scene.server.input().expect("input is piped");
    let whole = scene.register(&json!({"type": "GRPC"}));
    let one = scene.register(&json!({"type": "GRPC", "service": "orders.v1.Orders"}));
    let unknown = scene.register(&json!({"type": "GRPC", "service": "nobody.v1.Knows"}));
    scene.wait(&whole, "passed", "");
    scene.wait(&one, "failed", "grpc.not-serving");
    scene.wait(&unknown, "failed", "grpc.no-status");
    writeln!(input, "2").expect("it reads");
    scene.wait(&whole, "failed", "grpc.not-serving");
}

#[test]
fn a_server_that_wants_certificates_is_checked_over_mutual_tls() {
    let files = Files::new();
    let secret = |name: &str| format!("{{ file = {:?} }}", files.path(name));
    let config = Config::new()
        .set("secrets", "ca", &secret("ca.pem"))
        .set("secrets", "own", &secret("client.pem"))
        .set("secrets", "key", &secret("client.key"))
        .set("plugins.grants.GRPC", "secrets", r#"["ca", "own", "key"]"#);
    let arguments = ["server.pem", "server.key", "ca.pem"].map(|name| files.path(name));
    let scene = Scene::new(Node::with(config), &arguments);
    let known = json!({
        "type": "GRPC", "tls": true, "tls-ca": "secret:ca", "tls-certificate": "secret:own", "tls-key": "secret:key",
    });
    let known = scene.register(&known);
    let stranger = scene.register(&json!({"type": "GRPC", "tls": true, "tls-ca": "secret:ca"}));
    let trusting = scene.register(&json!({"type": "GRPC", "tls": true}));
    let plain = scene.register(&json!({"type": "GRPC"}));
    scene.wait(&known, "passed", "");
    let why = scene.wait(&stranger, "failed", "grpc.tls");
    assert!(why.contains("client certificate") && why.contains("\"tls-certificate\""), "{why}");
    let why = scene.wait(&trusting, "failed", "grpc.tls");
    assert!(why.contains("add a private CA to the setting \"tls-ca\""), "{why}");
    scene.wait(&plain, "failed", "grpc.closed");
    // A changed secret takes effect without a restart.
    files.write("ca.pem", &issuer().pem());
    scene.node.signal("HUP");
    let why = scene.wait(&known, "failed", "grpc.tls");
    assert!(why.contains("not issued by a CA in the setting \"tls-ca\""), "{why}");
}
