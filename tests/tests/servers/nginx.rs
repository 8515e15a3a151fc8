//! Checks against a real nginx, and the CLI behind it.

use crate::fixture::{CheckedInstance, system_program, tls_files, with};
use muster_tests::node::binary;
use muster_tests::ports::free_port;
use muster_tests::process::{Process, build_dir};
use muster_tests::tls::issue_expiring;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};
use serde_json::json;
use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts nginx as one process with these `server` blocks, and waits until it listens on `port`.
pub(crate) fn nginx(port: u16, servers: &str) -> (Process, TempDir) {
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

/// Starts a command of the CLI in the node's directory, with `input` on its standard input.
fn start_cli(node: &Node, server: &str, line: &str, input: &str) -> Process {
    let mut command = Command::new(binary());
    command.args(line.split(' ')).args(["--server", server]).current_dir(node.directory());
    let mut process =
        Process::start_with_input(command.env("XDG_CONFIG_HOME", node.directory()), node.directory());
    // A command that reads no input may have ended already.
    let _ = process.input().expect("a pipe").write_all(input.as_bytes());
    process
}

#[test]
fn cli_works_through_a_proxy_that_closes_every_connection() {
    let node = Node::with(Config::new().text("health", "first-delay", "1h"));
    let source = Node::with(Config::new().text("http", "context-path", "/source"));
    source.post("/source/v1/cs/configs?dataId=imported&group=DEFAULT_GROUP&content=b").is(200, "true");
    let [closing, silent] = [(); 2].map(|()| free_port());
    let _nginx = nginx(
        closing,
        &format!(
            "server {{ listen 127.0.0.1:{closing}; keepalive_timeout 0; \
                       location /nacos {{ proxy_pass http://127.0.0.1:{}; }} \
                       location /source {{ proxy_pass http://127.0.0.1:{}; }} }} \
             server {{ listen 127.0.0.1:{silent}; return 444; }}",
            node.port(),
            source.port()
        ),
    );
    let run_at = |server: &str, code: i32, line: &str, input: &str| {
        let (status, output) = start_cli(&node, server, line, input).finish(START_TIMEOUT);
        assert_eq!(status.code(), Some(code), "{line}: {output}");
        output
    };
    let server = format!("http://127.0.0.1:{closing}");
    let run = |line: &str, input: &str| run_at(&server, 0, line, input);
    let wait_for = |process: &Process, text: &str| {
        eventually(START_TIMEOUT, || ensure(process.log.text().contains(text), || process.log.text()));
    };

    run("config set app.yaml", "a: 1");
    let mut listen = start_cli(&node, &server, "config listen app.yaml --once", "");
    wait_for(&listen, "4 bytes");
    run("config set app.yaml", "a: 22");
    let (status, output) = listen.finish(START_TIMEOUT);
    assert!(status.success() && output.contains("5 bytes") && !output.contains("retrying"), "{output}");
    assert_eq!(run("config get app.yaml", "").trim(), "a: 22");
    assert!(run_at(&server, 1, "config diff app.yaml", "").contains("+a: 22"));
    assert!(run("config delete other.yaml", "").contains("Nothing to delete"));
    assert!(run_at(&format!("{server}/nacos/v3"), 1, "config delete app.yaml", "").contains("no such api"));

    run("service create web", "");
    let watch = start_cli(&node, &server, "service watch web", "");
    run("instance register web 127.0.0.5:80", "");
    wait_for(&watch, "127.0.0.5:80");
    drop(watch);

    let commands = format!(
        "status; raft status; lookup show; backup --out node.backup; import {server}/source --skip-users --apply; \
         config get imported; config list; config history app.yaml; config quota; config export all.zip; \
         config delete app.yaml; config import all.zip --policy skip; explain config app.yaml; \
         service list; service check web NONE; instance disable web 127.0.0.5:80; instance list web; \
         explain instance web 127.0.0.5:80; instance deregister web 127.0.0.5:80; service delete web; \
         plugin status; plugin label 127.1.0.0/16 cluster=HZ; plugin labels; plugin filters; \
         access bootstrap; login; access whoami; access user list; access key list; audit"
    );
    for line in commands.split("; ") {
        run(line, "Marked-Secret-of-nacos\n");
    }

    // Without a response, only a write that was sent has an unknown outcome.
    let (silent, unknown) = (format!("http://127.0.0.1:{silent}"), "the change may have been made");
    assert!(run_at(&silent, 1, "config set app.yaml", "a: 3").contains(unknown));
    assert!(!run_at(&silent, 1, "config get app.yaml", "").contains(unknown));
    assert!(!run_at(&silent, 1, "lookup show", "").contains(unknown));
    let closed = format!("http://127.0.0.1:{}", free_port());
    assert!(!run_at(&closed, 1, "config set app.yaml", "a: 3").contains(unknown));
}
