//! The bundled `GRPC` check against a third-party gRPC server.

use crate::common::secs;
use muster_tests::config::Config;
use muster_tests::process::{Process, build_dir};
use muster_tests::tls::{TlsFiles, new_issuer};
use muster_tests::wait::ensure;
use muster_tests::{Node, encode, eventually, name};
use serde_json::{Value, json};
use std::io::Write;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// The Python server and a node that checks it.
struct GrpcFixture {
    server: Process,
    _home: TempDir,
    port: String,
    node: Node,
}

impl GrpcFixture {
    fn new(node: Node, arguments: &[String]) -> Self {
        let python = build_dir().join("../clients/python-3/bin/python");
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/grpc-health/server.py");
        let home = TempDir::new().expect("a temporary directory");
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
    fn wait_for_verdict(&self, service: &str, outcome: &str, code: &str) -> String {
        let query = format!("serviceName={service}&ip=127.0.0.1&port={}", self.port);
        eventually(secs(30.0), || {
            let response = self.node.get(format!("/nacos/v3/admin/muster/explain?{query}")).data();
            let last = &response["probe"]["last"];
            ensure(last["outcome"] == outcome && last["code"] == code, || last.to_string())?;
            Ok::<_, String>(last["message"].as_str().unwrap_or_default().to_owned())
        })
    }
}

#[test]
fn verdict_follows_the_serving_status() {
    let mut fixture = GrpcFixture::new(Node::start(), &[]);
    let mut input = fixture.server.input().expect("input is piped");
    let overall = fixture.register(&json!({"type": "GRPC"}));
    let orders = fixture.register(&json!({"type": "GRPC", "service": "orders.v1.Orders"}));
    let unknown = fixture.register(&json!({"type": "GRPC", "service": "nobody.v1.Knows"}));
    fixture.wait_for_verdict(&overall, "passed", "");
    fixture.wait_for_verdict(&orders, "failed", "grpc.not-serving");
    fixture.wait_for_verdict(&unknown, "failed", "grpc.unknown-service");
    writeln!(input, "2").expect("it reads");
    fixture.wait_for_verdict(&overall, "failed", "grpc.not-serving");
}

#[test]
fn check_supports_mutual_tls() {
    let files = TlsFiles::new();
    let secret = |name: &str| format!("{{ file = {:?} }}", files.path(name));
    let config = Config::new()
        .set("secrets", "ca", &secret("ca.pem"))
        .set("secrets", "own", &secret("client.pem"))
        .set("secrets", "key", &secret("client.key"))
        .set("plugins.grants.GRPC", "secrets", r#"["ca", "own", "key"]"#);
    let arguments = ["server.pem", "server.key", "ca.pem"].map(|name| files.path(name));
    let fixture = GrpcFixture::new(Node::with(config), &arguments);
    let authenticated = json!({
        "type": "GRPC", "tls": true, "tls-ca": "secret:ca", "tls-certificate": "secret:own", "tls-key": "secret:key",
    });
    let authenticated = fixture.register(&authenticated);
    let no_client_cert = fixture.register(&json!({"type": "GRPC", "tls": true, "tls-ca": "secret:ca"}));
    let no_ca = fixture.register(&json!({"type": "GRPC", "tls": true}));
    let plain = fixture.register(&json!({"type": "GRPC"}));
    fixture.wait_for_verdict(&authenticated, "passed", "");
    let message = fixture.wait_for_verdict(&no_client_cert, "failed", "grpc.tls");
    assert!(message.contains("client certificate") && message.contains("\"tls-certificate\""), "{message}");
    let message = fixture.wait_for_verdict(&no_ca, "failed", "grpc.tls");
    assert!(message.contains("add a private CA to the setting \"tls-ca\""), "{message}");
    fixture.wait_for_verdict(&plain, "failed", "grpc.closed");
    // A changed secret takes effect without a restart.
    files.write("ca.pem", &new_issuer().pem());
    fixture.node.signal("HUP");
    let message = fixture.wait_for_verdict(&authenticated, "failed", "grpc.tls");
    assert!(message.contains("not issued by a CA in the setting \"tls-ca\""), "{message}");
}
