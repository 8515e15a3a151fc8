//! Checks against a real nginx.

use crate::fixture::{CheckedInstance, system_program, tls_files, with};
use muster_tests::eventually;
use muster_tests::ports::free_port;
use muster_tests::process::{Process, build_dir};
use muster_tests::tls::issue_expiring;
use serde_json::json;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts nginx as one process with these `server` blocks, and waits until it listens on `port`.
fn nginx(port: u16, servers: &str) -> (Process, TempDir) {
    let dir = TempDir::with_prefix("muster-nginx-").expect("a temporary directory");
    let paths =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path tmp;"));
    let config = format!(
        "daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}} \
         http {{ access_log off; {} {servers} }}",
        paths.concat()
    );
    std::fs::write(dir.path().join("nginx.conf"), config).expect("written");
    let mut command = Command::new(system_program("nginx"));
    command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(dir.path());
    let process = Process::start(&mut command, Some(dir.path()));
    eventually(START_TIMEOUT, || TcpStream::connect(("127.0.0.1", port)).map_err(|_| process.log.text()));
    (process, dir)
}

#[test]
fn grpc_check_works_through_the_proxy() {
    let home = TempDir::new().expect("a temporary directory");
    let mut python = Command::new(build_dir().join("../clients/python-3/bin/python"));
    python.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/grpc-health/server.py"));
    let backend = Process::start_with_input(&mut python, home.path());
    let line = eventually(START_TIMEOUT, || backend.log.line("port ").ok_or_else(|| backend.log.text()));
    let pass = format!("location / {{ grpc_pass 127.0.0.1:{}; }}", line.trim_start_matches("port "));

    let [plain, no_keepalive, one_request] = [(); 3].map(|()| free_port());
    // Some containers have no IPv6. The plugin's unit tests cover the authority there.
    let has_ipv6 = TcpListener::bind("[::1]:0").is_ok();
    let ipv6 = if has_ipv6 { format!("listen [::1]:{plain} http2;") } else { String::new() };
    let _nginx = nginx(
        plain,
        &format!(
            "server {{ listen 127.0.0.1:{plain} http2; {ipv6} {pass} }} \
             server {{ listen 127.0.0.1:{no_keepalive} http2; keepalive_timeout 0; {pass} }} \
             server {{ listen 127.0.0.1:{one_request} http2; keepalive_requests 1; {pass} }}"
        ),
    );
    let grpc = json!({"type": "GRPC"});
    let mistyped = CheckedInstance::new(plain, &json!({"type": "GRPC", "service": "ordres.v1.Orders"}));
    let mut healthy =
        Vec::from([plain, no_keepalive, one_request].map(|port| CheckedInstance::new(port, &grpc)));
    healthy.extend(has_ipv6.then(|| CheckedInstance::at("::1", plain, &grpc)));
    for instance in healthy {
        instance.wait_for("passed", "");
    }
    mistyped.wait_for("failed", "grpc.unknown-service");
}

#[test]
fn http_and_tcp_checks_match_responses_and_warn_of_expiry() {
    let files = tls_files();
    let (certificate, key) = issue_expiring(&files.issuer, Duration::from_secs(5 * 86_400 + 43_200));
    files.write("expiring.pem", &format!("{}{}", certificate.pem(), key.serialize_pem()));
    let (pem, [plain, tls]) = (files.path("expiring.pem"), [(); 2].map(|()| free_port()));
    let _nginx = nginx(
        plain,
        &format!(
            r#"server {{ listen 127.0.0.1:{plain}; listen 127.0.0.1:{tls} ssl;
                ssl_certificate {pem}; ssl_certificate_key {pem};
                return 200 '{{"method": "$request_method", "length": "$content_length"}}'; }}"#
        ),
    );
    let post = json!({"type": "HTTP", "method": "POST", "body": "four"});
    let head = json!({"type": "TCP", "send": "HEAD / HTTP/1.0\r\n\r\n", "expect": "200 OK"});
    let secure = json!({"tls": true, "tls-ca": "secret:ca"});
    let cases = [
        (
            plain,
            with(post.clone(), &json!({"expect": "POST", "expect-json": "/length", "expect-value": 4})),
            "passed",
            "",
        ),
        (plain, with(post.clone(), &json!({"expect-regex": "\"(GET|PUT)\""})), "failed", "http.mismatch"),
        (plain, json!({"type": "HTTP", "method": "HEAD"}), "passed", ""),
        (plain, head.clone(), "passed", ""),
        (plain, with(head.clone(), &json!({"expect": "404"})), "failed", "tcp.mismatch"),
        (tls, json!({"type": "TCP", "tls": true}), "failed", "tcp.tls"),
        (tls, with(post, &secure), "warning", "http.certificate-expiring"),
        (tls, with(head.clone(), &secure), "warning", "tcp.certificate-expiring"),
        (tls, with(with(head, &secure), &json!({"certificate-warning-days": 5})), "passed", ""),
    ];
    for (instance, port, outcome, code) in cases
        .map(|(port, checker, outcome, code)| (CheckedInstance::new(port, &checker), port, outcome, code))
    {
        let facts = instance.wait_for(outcome, code);
        assert_eq!(facts["certificate-days"].as_str(), (port == tls && code != "tcp.tls").then_some("5"));
    }
}
