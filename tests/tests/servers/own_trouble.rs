//! Trouble on the node's side is never a verdict, and hides no failure of another step.

use crate::dns_forwarders::{OWN_RESOLVER, dnsmasq};
use crate::fixture::{ran_in_network_namespace, with};
use crate::nginx::nginx;
use muster_tests::ports::free_port;
use muster_tests::redis::{PASSWORD, Redis};
use muster_tests::tls::{Issuer, TlsFiles, issue_expiring, new_issuer};
use muster_tests::wait::{ensure, pause};
use muster_tests::{Config, Node, encode, eventually, name};
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(120);
const EXCUSED: &str = "inconclusive host.client-certificate";
const REJECTED: &str = "failed host.certificate-rejected";

fn config(timeout: &str) -> Config {
    let keys = ["first-delay", "first-spread", "min-interval", "max-interval"];
    let config = Config::new().text("health", "timeout", timeout);
    keys.into_iter().fold(config, |config, key| config.text("health", key, "500ms"))
}

/// Registers an instance in a service of its own, and returns the query that names it.
#[track_caller]
fn register(node: &Node, host: &str, port: u16, checker: &Value) -> String {
    let service = format!("serviceName={}", name("trouble"));
    node.post(format!("/nacos/v1/ns/service?{service}")).ok();
    let cluster = format!("{service}&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true");
    node.put(format!("/nacos/v1/ns/cluster?{cluster}&healthChecker={}", encode(&checker.to_string()))).ok();
    let instance = format!("{service}&ip={host}&port={port}&ephemeral=false");
    node.post(format!("/nacos/v1/ns/instance?{instance}")).ok();
    instance
}

/// Waits for a verdict whose outcome and code start with `expected`.
#[track_caller]
fn wait_for(node: &Node, instance: &str, expected: &str) {
    eventually(DEADLINE, || {
        let explanation = node.get(format!("/nacos/v3/admin/muster/explain?{instance}")).data();
        let last = &explanation["probe"]["last"];
        let verdict = ["outcome", "code"].map(|key| last[key].as_str().unwrap_or_default()).join(" ");
        assert!(expected.starts_with("failed") || !verdict.starts_with("failed"), "{instance}: {last}");
        ensure(verdict.starts_with(expected), || format!("{instance}: expected {expected}, got {last}"))
    });
}

/// Returns a certificate that is valid between two years, with its key.
fn certificate(issuer: &Issuer, from: i32, until: i32) -> String {
    let key = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).expect("names");
    params.not_before = date_time_ymd(from, 1, 1);
    params.not_after = date_time_ymd(until, 1, 1);
    params.signed_by(&key, issuer).expect("a certificate").pem() + &key.serialize_pem()
}

/// Starts a node whose secrets are the files `NAME.pem`.
fn node_with_secrets(files: &TlsFiles, names: &[&str]) -> Node {
    let mut config = config("30s");
    for name in names {
        config =
            config.set("secrets", name, &format!("{{ file = {:?} }}", files.path(&format!("{name}.pem"))));
    }
    for check in ["HTTP", "REDIS", "SCRIPT"] {
        config = config.set(&format!("plugins.grants.{check}"), "secrets", &format!("{names:?}"));
    }
    Node::with(config)
}

fn with_identity(checker: &Value, secret: &str) -> Value {
    let secret = format!("secret:{secret}");
    let tls = json!({"tls": true, "tls-ca": "secret:ca", "tls-certificate": secret, "tls-key": secret});
    with(tls, checker)
}

/// Returns a `server` block of nginx with the certificate `pem`.
fn tls_server(files: &TlsFiles, port: u16, pem: &str, directives: &str) -> String {
    let [pem, ca] = [pem, "ca.pem"].map(|name| files.path(name));
    format!(
        "server {{ listen 127.0.0.1:{port} ssl; ssl_certificate {pem}; ssl_certificate_key {pem}; \
         ssl_client_certificate {ca}; {directives}; }}"
    )
}

#[test]
fn a_bad_client_certificate_excuses_only_its_own_step() {
    let files = TlsFiles::new();
    files.write("valid.pem", &certificate(&files.issuer, 2020, 2200));
    files.write("expired.pem", &certificate(&files.issuer, 2020, 2021));
    files.write("early.pem", &certificate(&files.issuer, 2199, 2200));
    files.write("foreign.pem", &certificate(&new_issuer(), 2020, 2200));
    files.write("corrupt.pem", "-----BEGIN CERTIFICATE-----\nMII");
    files.write("password.pem", PASSWORD);
    let [modern, old, broken, lax, outdated, redis_port, closed] = [(); 7].map(|()| free_port());
    let servers = [
        (modern, "valid.pem", "ssl_verify_client on; ssl_protocols TLSv1.3; return 200"),
        (old, "valid.pem", "ssl_verify_client on; ssl_protocols TLSv1.2; return 200"),
        (broken, "valid.pem", "ssl_verify_client on; return 400"),
        (lax, "valid.pem", "return 400"),
        (outdated, "expired.pem", "ssl_verify_client on; return 200"),
    ];
    let _nginx =
        nginx(outdated, &servers.map(|(port, pem, rest)| tls_server(&files, port, pem, rest)).concat());
    let [pem, ca] = ["valid.pem", "ca.pem"].map(|name| files.path(name));
    let tls = ["--tls-cert-file", &pem, "--tls-key-file", &pem, "--tls-ca-cert-file", &ca];
    let _redis = Redis::start(&[&tls[..], &["--tls-port", &redis_port.to_string()]].concat());
    let node =
        node_with_secrets(&files, &["ca", "valid", "expired", "early", "foreign", "corrupt", "password"]);

    let http = json!({"type": "HTTP"});
    let redis = json!({"type": "REDIS", "password": "secret:password", "role": "primary"});
    let script = format!(r#"http_get("/"); use_port({closed}); connect_plain(); true"#);
    let two_steps = json!({"type": "SCRIPT", "script": script, "ports": closed.to_string()});
    let corrupt_ca = json!({"type": "HTTP", "tls-ca": "secret:corrupt"});
    let mut cases = vec![
        (closed, &http, "expired", "failed-now http.refused"),
        (closed, &redis, "expired", "failed-now redis.refused"),
        (modern, &two_steps, "expired", "failed-now script.refused"),
        (outdated, &http, "expired", "failed http.tls"),
        (lax, &http, "expired", "failed-now http.status"),
        (broken, &http, "valid", "failed-now http.status"),
        (modern, &corrupt_ca, "valid", "inconclusive"),
    ];
    for (port, checker) in [(modern, &http), (old, &http), (redis_port, &redis)] {
        cases.push((port, checker, "valid", "passed"));
        cases.push((port, checker, "corrupt", "inconclusive"));
        cases.push((port, checker, "foreign", REJECTED));
        cases.extend(["expired", "early"].map(|secret| (port, checker, secret, EXCUSED)));
    }
    let start = |(port, checker, secret, expected)| {
        (register(&node, "127.0.0.1", port, &with_identity(checker, secret)), expected)
    };
    for (instance, expected) in cases.into_iter().map(start).collect::<Vec<_>>() {
        wait_for(&node, &instance, expected);
    }
}

#[test]
fn a_server_that_rejects_a_valid_certificate_is_spared_until_another_passes() {
    let files = TlsFiles::new();
    files.write("valid.pem", &certificate(&files.issuer, 2020, 2200));
    files.write("foreign.pem", &certificate(&new_issuer(), 2020, 2200));
    let [strict, lax] = [(); 2].map(|()| free_port());
    let servers = [(strict, "ssl_verify_client on; return 200"), (lax, "return 200")];
    let _nginx =
        nginx(lax, &servers.map(|(port, rest)| tls_server(&files, port, "valid.pem", rest)).concat());
    let node = node_with_secrets(&files, &["ca", "foreign"]);
    let instance = register(&node, "127.0.0.1", strict, &with_identity(&json!({"type": "HTTP"}), "foreign"));
    let (service, _) = instance.split_once('&').unwrap();
    let healthy_ports = || -> Vec<Value> {
        let list = node.get(format!("/nacos/v1/ns/instance/list?{service}&healthyOnly=true")).json();
        list["hosts"].as_array().into_iter().flatten().map(|host| host["port"].clone()).collect()
    };
    wait_for(&node, &instance, REJECTED);
    // The failure has been committed well before the tenth probe.
    eventually(DEADLINE, || {
        let probe = node.get(format!("/nacos/v3/admin/muster/explain?{instance}")).data()["probe"].clone();
        ensure(probe["runs"].as_u64() >= Some(10), || probe.to_string())
    });
    assert_eq!(healthy_ports(), [json!(strict)]);

    node.post(format!("/nacos/v1/ns/instance?{service}&ip=127.0.0.1&port={lax}&ephemeral=false")).ok();
    eventually(DEADLINE, || {
        let ports = healthy_ports();
        ensure(ports == [json!(lax)], || format!("{ports:?}"))
    });
}

#[test]
fn a_server_that_rejects_its_own_session_tickets_passes_every_probe() {
    let files = TlsFiles::new();
    files.write("valid.pem", &certificate(&files.issuer, 2020, 2200));
    files.write("password.pem", PASSWORD);
    let port = free_port();
    let [pem, ca] = ["valid.pem", "ca.pem"].map(|name| files.path(name));
    let tls = ["--tls-cert-file", &pem, "--tls-key-file", &pem, "--tls-ca-cert-file", &ca];
    let _redis =
        Redis::start(&[&tls[..], &["--tls-session-caching", "no", "--tls-port", &port.to_string()]].concat());
    let node = node_with_secrets(&files, &["ca", "valid", "password"]);
    let checker = with_identity(&json!({"type": "REDIS", "password": "secret:password"}), "valid");
    let instance = register(&node, "127.0.0.1", port, &checker);
    wait_for(&node, &instance, "passed");
    eventually(DEADLINE, || {
        let probe = node.get(format!("/nacos/v3/admin/muster/explain?{instance}")).data()["probe"].clone();
        assert!(!probe.to_string().contains("redis.tls"), "{probe}");
        ensure(probe["runs"].as_u64() > Some(4), || probe.to_string())
    });
}

#[test]
fn a_server_that_answers_despite_an_expired_certificate_is_judged_by_its_answer() {
    let files = TlsFiles::new();
    files.write("valid.pem", &certificate(&files.issuer, 2020, 2200));
    files.write("expired.pem", &certificate(&files.issuer, 2020, 2021));
    let port = free_port();
    // It asks for a certificate, accepts any, and responds with each line reversed.
    let mut command = std::process::Command::new("openssl");
    command.args(["s_server", "-rev", "-verify", "1", "-cert", &files.path("valid.pem")]);
    command.args(["-accept", &format!("127.0.0.1:{port}")]);
    let _server = muster_tests::process::Process::start(&mut command, None);
    eventually(DEADLINE, || TcpStream::connect(("127.0.0.1", port)).map_err(|error| error.to_string()));
    let node = node_with_secrets(&files, &["ca", "expired"]);
    for (answer, expected) in [("ba", "passed"), ("ok", "failed")] {
        let script = format!(r#"let peer = connect(); peer.send("ab\n"); peer.read_line() == "{answer}""#);
        let checker = with_identity(&json!({"type": "SCRIPT", "script": script}), "expired");
        wait_for(&node, &register(&node, "127.0.0.1", port, &checker), expected);
    }
}

#[test]
fn status_warns_of_a_client_certificate_until_it_is_renewed() {
    let files = TlsFiles::new();
    let (expiring, key) = issue_expiring(&files.issuer, Duration::from_secs(13 * 86_400));
    files.write("own.pem", &(expiring.pem() + &key.serialize_pem()));
    files.write("valid.pem", &certificate(&files.issuer, 2020, 2200));
    let port = free_port();
    let _nginx = nginx(port, &tls_server(&files, port, "valid.pem", "ssl_verify_client on; return 200"));
    let node = node_with_secrets(&files, &["ca", "own"]);
    let instance = register(&node, "127.0.0.1", port, &with_identity(&json!({"type": "HTTP"}), "own"));
    wait_for(&node, &instance, "passed");
    let wait_for_warning = |is_expected| {
        eventually(DEADLINE, || {
            let mut command = std::process::Command::new(muster_tests::node::binary());
            command.args(["status", "--server", &format!("http://{}", node.http().addr)]);
            let status = muster_tests::process::run(&mut command, DEADLINE);
            ensure(status.contains("the client certificate of the HTTP check") == is_expected, || status)
        });
    };
    wait_for_warning(true);

    files.write("own.pem", &certificate(&files.issuer, 2020, 2100));
    node.signal("HUP");
    wait_for_warning(false);
    let expiry = node.metric(r#"muster_certificate_expiry_timestamp_seconds{port="check:HTTP"}"#);
    assert_eq!(expiry, 4_102_444_800.0);
}

#[test]
fn a_paused_node_charges_its_target_nothing_and_notices_dead_ones() {
    let node = Node::with(config("4s"));
    let [target, silent] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    target.set_nonblocking(true).unwrap();
    let script = r#"let start = now_ms(); let server = connect();
        for round in 0..2 { server.send("ping\n"); server.read_line(); }
        server.send(if now_ms() - start < 4000 { "fast\n" } else { "slow\n" }); true"#;
    let check = |port| register(&node, "127.0.0.1", port, &json!({"type": "SCRIPT", "script": script}));
    let refusing = check(free_port());
    // The plugin is compiled after this, so the next connection is accepted without delay.
    wait_for(&node, &refusing, "failed-now script.refused");
    let hanging = check(silent.local_addr().unwrap().port());
    check(target.local_addr().unwrap().port());

    let (stream, _) = eventually(DEADLINE, || target.accept().map_err(|error| error.to_string()));
    stream.set_nonblocking(false).unwrap();
    let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
    assert_eq!(lines.next().as_deref(), Some("ping"));
    node.pause_while(|| {
        (&stream).write_all(b"pong\n").unwrap();
        pause(Duration::from_millis(4_200));
    });
    assert_eq!(lines.next().as_deref(), Some("ping"));
    (&stream).write_all(b"pong\n").unwrap();
    assert_eq!(lines.next().as_deref(), Some("fast"));
    wait_for(&node, &hanging, "failed timed-out");
}

#[test]
fn a_lack_of_local_ports_or_name_servers_is_inconclusive() {
    if ran_in_network_namespace("echo 60000 60099 > /proc/sys/net/ipv4/ip_local_port_range") {
        return;
    }
    let node = Node::with(config("30s"));
    let target = TcpListener::bind("127.0.0.1:7000").unwrap();
    // Ports are taken for each destination, so the node's API stays reachable.
    let _all_ports: Vec<_> =
        std::iter::from_fn(|| TcpStream::connect(target.local_addr().unwrap()).ok()).collect();
    for (host, port, expected) in [
        ("127.0.0.1", 7001, "failed-now tcp.refused"),
        ("127.0.0.1", 7000, "inconclusive plugin.overloaded"),
        ("db.muster.test", 7000, "inconclusive host.resolver-failed"),
    ] {
        wait_for(&node, &register(&node, host, port, &json!({"type": "TCP"})), expected);
    }
}

#[test]
fn without_a_name_server_only_a_target_whose_last_address_is_dead_fails() {
    if ran_in_network_namespace(OWN_RESOLVER) {
        return;
    }
    let name_server = dnsmasq(53, "local=/test/\nhost-record=db.muster.test,127.0.0.9");
    let node = Node::with(config("30s"));
    let target = TcpListener::bind("127.0.0.9:7000").unwrap();
    let instance = register(&node, "db.muster.test", 7000, &json!({"type": "TCP"}));
    wait_for(&node, &instance, "passed");
    drop(name_server);
    wait_for(&node, &instance, "inconclusive host.resolver-failed");
    drop(target);
    wait_for(&node, &instance, "failed host.unresolved");
}
