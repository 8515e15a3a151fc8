//! TLS on the HTTP port, with the same settings as for gRPC.

use muster_tests::grpc::wait;
use muster_tests::node::binary;
use muster_tests::tls::{TlsFiles, issue};
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, encode, eventually, name};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use serde_json::json;
use std::io;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::TlsConnector;

const LIVENESS: &str = "/nacos/v1/console/health/liveness";

fn settings(files: &TlsFiles, plaintext: bool) -> Config {
    Config::new()
        .set("http.tls", "enabled", "true")
        .text("http.tls", "certificate", &files.path("server.pem"))
        .text("http.tls", "key", &files.path("server.key"))
        .set("http.tls", "plaintext", &plaintext.to_string())
}

/// Returns whether the liveness endpoint responds over TLS.
fn is_live_over_tls(node: &Node, config: ClientConfig) -> io::Result<bool> {
    let (connector, to) = (TlsConnector::from(Arc::new(config)), node.http().addr);
    wait(async move {
        let stream = tokio::net::TcpStream::connect(to).await?;
        let name = ServerName::try_from("localhost").expect("a name");
        let mut stream = connector.connect(name, stream).await?;
        let request = format!("GET {LIVENESS} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        Ok(response.starts_with("HTTP/1.1 200") && response.ends_with("OK"))
    })
}

fn run_status(node: &Node, arguments: &[&str]) -> (bool, String) {
    let server = format!("https://{}/nacos", node.http().addr);
    let run = Command::new(binary()).args(["status", "--server", &server]).args(arguments).output();
    let run = run.expect("it runs");
    let output = [run.stdout, run.stderr].concat();
    (run.status.success(), String::from_utf8_lossy(&output).into_owned())
}

#[test]
fn one_port_serves_tls_and_plaintext_unless_disabled() {
    let files = TlsFiles::new();
    let node = Node::with(settings(&files, true));
    assert!(is_live_over_tls(&node, files.client(None, &[])).unwrap());
    node.get(LIVENESS).is(200, "OK");
    let (succeeded, output) = run_status(&node, &["--ca", &files.path("ca.pem")]);
    assert!(succeeded && output.contains("fails with plaintext = false: 127.0.0.1 (http, "), "{output}");
    assert!(!output.contains("refuse the certificate"), "{output}");
    let (succeeded, output) = run_status(&node, &[]);
    assert!(!succeeded && output.contains("pass the CA certificate with --ca"), "{output}");
    eventually(Duration::from_secs(60), || {
        let (_, output) = run_status(&node, &["--ca", &files.path("ca.pem")]);
        ensure(output.contains("clients refuse the certificate of a member: 127.0.0.1"), || output)
    });

    let strict = Node::with(settings(&files, false));
    assert!(is_live_over_tls(&strict, files.client(None, &[b"http/1.1"])).unwrap());
    assert!(strict.http().try_send(&muster_tests::Request::new("GET", LIVENESS)).is_err());
}

#[test]
fn mutual_tls_rejects_clients_without_a_certificate() {
    let files = TlsFiles::new();
    let mutual = settings(&files, false).set("http.tls", "mutual", "true");
    let node = Node::with(mutual.text("http.tls", "client-ca", &files.path("ca.pem")));
    assert!(is_live_over_tls(&node, files.client(Some(issue(&files.issuer)), &[])).unwrap());
    assert!(!is_live_over_tls(&node, files.client(None, &[])).unwrap_or(false));
    let read = |name: &str| std::fs::read_to_string(files.path(name)).unwrap();
    files.write("me.pem", &(read("client.pem") + &read("client.key")));
    let (succeeded, output) =
        run_status(&node, &["--ca", &files.path("ca.pem"), "--cert", &files.path("me.pem")]);
    assert!(succeeded, "{output}");
    assert!(!run_status(&node, &["--ca", &files.path("ca.pem")]).0);
}

#[test]
fn certificate_is_reloaded_without_a_restart() {
    let (files, other) = (TlsFiles::new(), TlsFiles::new());
    let node = Node::with(settings(&files, false));
    assert!(is_live_over_tls(&node, other.client(None, &[])).is_err());
    for name in ["server.pem", "server.key"] {
        files.write(name, &std::fs::read_to_string(other.path(name)).unwrap());
    }
    node.signal("HUP");
    eventually(Duration::from_secs(60), || {
        ensure(is_live_over_tls(&node, other.client(None, &[])).is_ok_and(|is_live| is_live), || {
            "the old one".into()
        })
    });
}

#[test]
fn a_reload_refuses_a_certificate_that_no_longer_names_the_node() {
    let files = TlsFiles::new();
    let node = Node::with(settings(&files, false));
    let key = rcgen::KeyPair::generate().unwrap();
    let params = rcgen::CertificateParams::new(["muster.example".to_owned()]).unwrap();
    files.write("server.pem", &params.signed_by(&key, &files.issuer).unwrap().pem());
    files.write("server.key", &key.serialize_pem());
    node.signal("HUP");
    eventually(Duration::from_secs(60), || {
        ensure(node.log().contains("it does not name 127.0.0.1"), || node.log())
    });
    assert!(is_live_over_tls(&node, files.client(None, &[])).unwrap());
}

#[test]
fn an_expired_certificate_is_refused_at_a_reload_and_is_a_warning_at_the_start() {
    const EXPIRED: &str = "http.tls.certificate: the certificate expired at 2020-01-02T00:00:00Z";
    let files = TlsFiles::new();
    let mut node = Node::with(settings(&files, true).env("MUSTER_LOG", "info"));
    let wait_for_log = |node: &Node, text: &str| {
        eventually(Duration::from_secs(60), || ensure(node.log().contains(text), || node.log()));
    };
    files.expire_server();
    node.signal("HUP");
    wait_for_log(&node, "the reload is incomplete");
    assert!(node.log().contains(EXPIRED) && !node.log().contains("reloaded"), "{}", node.log());
    assert!(is_live_over_tls(&node, files.client(None, &[])).unwrap());

    node.stop();
    node.start_again();
    wait_for_log(&node, EXPIRED);
}

#[test]
fn http_check_supports_tls() {
    let files = TlsFiles::new();
    let node = Node::with(settings(&files, true));
    let port = node.port();
    let ca_pem = std::fs::read_to_string(files.path("ca.pem")).unwrap();
    for (extra, outcome, code, expected_text) in [
        (json!({"tls-ca": ca_pem}), "passed", "", ""),
        (json!({}), "failed", "http.tls", "add a private CA to the setting \"tls-ca\""),
        (
            json!({"tls-ca": ca_pem, "tls-server-name": "a.example"}),
            "failed",
            "http.tls",
            "but for localhost",
        ),
        (
            json!({"tls-ca": "not in PEM format"}),
            "inconclusive",
            "plugin.fault.bad-settings",
            "contains no certificate",
        ),
    ] {
        let mut checker = json!({"type": "HTTP", "path": LIVENESS, "tls": true});
        checker.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        let (service, checker) = (name("web"), encode(&checker.to_string()));
        node.post(format!("/nacos/v1/ns/service?serviceName={service}")).ok();
        let query =
            format!("serviceName={service}&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true");
        node.put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={checker}")).ok();
        let query = format!("serviceName={service}&ip=127.0.0.1&port={port}");
        node.post(format!("/nacos/v1/ns/instance?{query}&ephemeral=false&healthy=false")).ok();
        eventually(Duration::from_secs(30), || {
            let explanation = node.get(format!("/nacos/v3/admin/muster/explain?{query}")).data();
            let last = &explanation["probe"]["last"];
            let message = last["message"].as_str().unwrap_or_default();
            let is_expected =
                last["outcome"] == outcome && last["code"] == code && message.contains(expected_text);
            ensure(is_expected, || last.to_string())
        });
    }
}
