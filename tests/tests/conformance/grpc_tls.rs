//! TLS and mutual TLS, with generated certificates (area J of the Nacos behaviour list).

use crate::common::{SHORT_TIMEOUT, grpc_register, secs};
use muster_tests::grpc::{SETUP, wait};
use muster_tests::process::Process;
use muster_tests::tls::{TlsFiles, issue, new_issuer};
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, addr, eventually, name};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use tokio_rustls::TlsConnector;

/// Connects over TLS and sends a request, because a rejected certificate only shows with the first response.
fn try_tls(to: SocketAddr, config: ClientConfig) -> io::Result<Grpc> {
    let connector = TlsConnector::from(Arc::new(config));
    let client = wait(async move {
        let stream = tokio::net::TcpStream::connect(to).await?;
        let local = stream.local_addr()?;
        let name = ServerName::try_from("localhost").expect("a name");
        Grpc::handshake(connector.connect(name, stream).await?, local, to).await
    })?;
    client.try_call("ServerCheckRequest", "{}").map_err(|refused| io::Error::other(refused.message))?;
    Ok(client)
}

fn is_open_to_plaintext(node: &Node) -> bool {
    Grpc::try_connect(node.grpc()).is_ok_and(|client| client.try_call("ServerCheckRequest", "{}").is_ok())
}

#[test]
fn n232_one_port_serves_tls_and_plaintext() {
    let files = TlsFiles::new();
    let node = Node::with(files.config(true));
    let encrypted = try_tls(node.grpc(), files.client(None, &[b"h2"])).expect("over TLS").set_up(SETUP);
    let plain = Grpc::connect(node.grpc()).set_up(SETUP);
    let (s, ip) = (name("orders"), addr());
    grpc_register(&encrypted, &s, &ip);
    assert_eq!(crate::common::grpc_list(&plain, &s, ""), [format!("{ip}:8080=true")]);
    let connections = node.get("/nacos/v2/core/loader/current").json();
    let mut protected: Vec<_> = connections
        .as_object()
        .into_iter()
        .flatten()
        .map(|(_, connection)| connection["metaInfo"]["tlsProtected"] == true)
        .collect();
    protected.sort_unstable();
    assert_eq!(protected, [false, true]);
    // One client without ALPN, and one that offers another protocol.
    try_tls(node.grpc(), files.client(None, &[])).expect("without ALPN");
    try_tls(node.grpc(), files.client(None, &[b"http/1.1"])).expect_err("another protocol");
    assert!(node.metric("muster_grpc_handshakes_failed_total") >= 1.0);
}

#[test]
fn n233_without_compatibility_plaintext_is_refused() {
    let files = TlsFiles::new();
    let node = Node::with(files.config(false));
    try_tls(node.grpc(), files.client(None, &[b"h2"])).expect("over TLS");
    assert!(!is_open_to_plaintext(&node));
    // A client that trusts another CA rejects the server.
    try_tls(node.grpc(), TlsFiles::new().client(None, &[b"h2"])).expect_err("an untrusted issuer");
    try_tls(node.grpc(), files.client(None, &[b"h2"])).expect("still over TLS");
}

#[test]
fn n234_mutual_tls_refuses_clients_without_a_certificate_of_the_issuer() {
    let files = TlsFiles::new();
    let node = Node::with(files.mutual());
    let trusted = issue(&files.issuer);
    let client = try_tls(node.grpc(), files.client(Some(trusted), &[b"h2"])).expect("with a certificate");
    let client = client.set_up(SETUP);
    grpc_register(&client, &name("orders"), &addr());
    try_tls(node.grpc(), files.client(None, &[b"h2"])).expect_err("no certificate");
    let untrusted = issue(&new_issuer());
    try_tls(node.grpc(), files.client(Some(untrusted), &[b"h2"]))
        .expect_err("a certificate from another issuer");
    assert!(!is_open_to_plaintext(&node));
}

#[test]
fn silent_connection_is_closed() {
    let files = TlsFiles::new();
    let node = Node::with(files.config(true));
    let silent = std::net::TcpStream::connect(node.grpc()).expect("a transport");
    eventually(SHORT_TIMEOUT, || {
        let count = node.metric("muster_grpc_connections");
        ensure(count > 0.5, || format!("{count}"))
    });
    eventually(secs(60.0), || {
        let count = node.metric("muster_grpc_connections");
        ensure(count < 0.5, || format!("{count}"))
    });
    drop(silent);
}

#[test]
fn certificates_are_reloaded_on_sighup() {
    let (files, renewed) = (TlsFiles::new(), TlsFiles::new());
    let node = Node::with(files.config(false));
    let before = try_tls(node.grpc(), files.client(None, &[b"h2"])).expect("over TLS").set_up(SETUP);
    let s = name("orders");
    grpc_register(&before, &s, &addr());
    // A failed reload keeps the previous certificate.
    let key = std::fs::read_to_string(files.path("server.key")).expect("a key");
    files.write("server.key", "nothing\n");
    node.signal("HUP");
    eventually(SHORT_TIMEOUT, || {
        let log = node.log();
        ensure(
            log.contains("failed to reload certificates") && log.contains("contains no private key"),
            || log,
        )
    });
    files.write("server.key", &key);
    try_tls(node.grpc(), files.client(None, &[b"h2"])).expect("with the previous certificate");
    // Use another issuer, so that a client can tell which certificate is served.
    for file in ["server.pem", "server.key"] {
        files.write(file, &std::fs::read_to_string(renewed.path(file)).expect("a file"));
    }
    node.signal("HUP");
    eventually(SHORT_TIMEOUT, || {
        try_tls(node.grpc(), renewed.client(None, &[b"h2"])).map(drop).map_err(|error| error.to_string())
    });
    try_tls(node.grpc(), files.client(None, &[b"h2"])).expect_err("the previous certificate");
    // Existing connections stay open.
    assert_eq!(crate::common::grpc_list(&before, &s, "").len(), 1);
}

fn check_config(dir: &Path, config: &Config) -> (bool, String) {
    let file = dir.join("muster.toml");
    std::fs::write(&file, config.render(&dir.join("data"), &dir.join("cache"))).expect("written");
    let mut process =
        Process::start(Command::new(muster_tests::node::binary()).arg("check-config").arg(&file), None);
    let status = process.wait(muster_tests::node::START_DEADLINE);
    let output = eventually(SHORT_TIMEOUT, || {
        let text = process.log.text();
        if text.ends_with('\n') { Ok(text) } else { Err(text) }
    });
    (status.success(), output)
}

#[test]
fn invalid_tls_files_are_reported_with_a_fix() {
    let files = TlsFiles::new();
    let dir = files.dir();
    let (succeeded, output) = check_config(dir, &files.mutual());
    assert!(succeeded, "{output}");
    let (_, other_key) = issue(&files.issuer);
    files.write("other.key", &other_key.serialize_pem());
    files.write("empty.pem", "nothing\n");
    files.write("broken.pem", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
    files.write(
        "locked.key",
        "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n",
    );
    let config_with = |key: &str, file: &str| files.mutual().text("grpc.tls", key, file);
    for (config, fragments) in [
        (
            config_with("certificate", "missing.pem"),
            &["grpc.tls.certificate: cannot read", "missing.pem"][..],
        ),
        (
            config_with("certificate", "empty.pem"),
            &["grpc.tls.certificate", "empty.pem contains no certificate", "PEM"],
        ),
        (config_with("certificate", "broken.pem"), &["grpc.tls", "broken.pem"]),
        (config_with("key", "empty.pem"), &["grpc.tls.key", "contains no private key", "BEGIN PRIVATE KEY"]),
        (config_with("key", "locked.key"), &["grpc.tls.key", "encrypted", "openssl pkey -in"]),
        (
            config_with("key", "other.key"),
            &["the key in", "other.key cannot be used with the certificate in", "server.pem"],
        ),
        (config_with("client-ca", "broken.pem"), &["grpc.tls.client-ca", "broken.pem"]),
        (Config::new().set("grpc.tls", "plaintext", "false"), &["grpc.tls.enabled", "must be true"]),
        (files.mutual().set("grpc.tls", "plaintext", "true"), &["grpc.tls.mutual", "plaintext = false"]),
        (
            Config::new().set("grpc.tls", "enabled", "true"),
            &["grpc.tls.certificate", "grpc.tls.key", "is required"],
        ),
        (config_with("min-version", "1.1"), &["grpc.tls.min-version", "\"1.2\", \"1.3\""]),
        (Config::new().set("nacos.remote.server.rpc.tls", "enableTls", "true"), &["nacos"]),
    ] {
        let (succeeded, output) = check_config(dir, &config);
        assert!(!succeeded, "accepted: {config:?}");
        for fragment in fragments {
            assert!(output.contains(fragment), "no {fragment:?} in {output}");
        }
        assert!(!output.contains("panicked") && !output.contains("BEGIN ENCRYPTED"), "{output}");
    }
}
