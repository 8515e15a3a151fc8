//! Signal handling: SIGHUP, signals that other servers use, and closed output pipes.

use muster_tests::node::{START_DEADLINE, command, ready_field};
use muster_tests::ports::free_port;
use muster_tests::process::{Process, wait_for_file, wait_for_line};
use muster_tests::wait::ensure;
use muster_tests::{Config, Http, Node, eventually};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;
use tempfile::TempDir;

const SHORT_TIMEOUT: Duration = Duration::from_secs(60);

#[track_caller]
fn wait_for_log(node: &Node, text: &str) {
    eventually(SHORT_TIMEOUT, || ensure(node.log().contains(text), || node.log()));
}

#[test]
fn sighup_reloads_log_settings_and_other_signals_are_ignored() {
    let config = Config::new().text("log", "level", "info").env("MUSTER_LOG", "");
    let mut node = Node::with(config.clone());
    assert!(!node.log().contains("DEBUG"));
    node.write_settings(config.clone().text("log", "level", "debug"));
    node.signal("HUP");
    wait_for_log(&node, "reloaded the settings");
    eventually(SHORT_TIMEOUT, || {
        node.get("/nacos/v1/ns/nonsense");
        node.post("/nacos/v1/ns/instance");
        ensure(node.log().contains("DEBUG"), || node.log())
    });
    node.write_settings(config.text("log", "level", "loud"));
    node.signal("HUP");
    wait_for_log(&node, "failed to reload settings");
    for (signal, name) in [("USR1", "SIGUSR1"), ("USR2", "SIGUSR2"), ("QUIT", "SIGQUIT")] {
        node.signal(signal);
        wait_for_log(&node, name);
    }
    assert!(node.data().join("muster.ready").exists());
    assert_eq!(node.get("/nacos/v1/ns/operator/metrics").json()["status"], "UP");
    node.stop();
    assert!(!node.data().join("muster.ready").exists());
}

#[test]
fn node_survives_closed_stdout_and_stderr() {
    let dir = TempDir::with_prefix("muster-cli-").expect("a temporary directory");
    let config = Config::new().with_port(free_port).env("MUSTER_LOG", "trace");
    let mut node = Process::start_unread(&mut command(&config, dir.path()), Some(dir.path()));
    let ready = dir.path().join("data/muster.ready");
    wait_for_file(&ready, START_DEADLINE);
    let line = std::fs::read_to_string(&ready).expect("a ready file");
    let addr = ready_field(&line, "http").and_then(|text| text.parse().ok());
    let http = Http { addr: addr.expect("an address") };
    for _ in 0..3 {
        assert_eq!(http.get("/nacos/v1/ns/operator/metrics").json()["status"], "UP");
    }
    assert_eq!(node.exit_status(), None);
}

#[test]
fn simultaneous_stop_signals_drain_the_node() {
    let mut node = Node::start();
    // Both signals are pending when the node resumes, however slow the machine is.
    node.pause_while(|| ["INT", "TERM"].into_iter().for_each(|signal| node.signal(signal)));
    assert_eq!(node.wait().code(), Some(0), "{}", node.log());
}

#[test]
fn second_stop_signal_terminates_a_draining_node() {
    let dir = TempDir::with_prefix("muster-cli-").expect("a temporary directory");
    let config = Config::new().with_port(free_port);
    let config = config.text("http", "shutdown-timeout", "5m").text("http", "request-timeout", "5m");
    let mut node = Process::start(&mut command(&config, dir.path()), Some(dir.path()));
    let line = wait_for_line(&node.log, "muster ready ", START_DEADLINE);
    // A request whose body never arrives keeps the node draining.
    let mut stream = TcpStream::connect(ready_field(&line, "http").expect("an address")).expect("connected");
    let head = "POST /nacos/v1/cs/configs HTTP/1.1\r\nHost: muster\r\nExpect: 100-continue\r\n\
                Content-Type: application/x-www-form-urlencoded\r\nContent-Length: 9\r\n\r\n";
    stream.write_all(head.as_bytes()).expect("sent");
    stream.set_read_timeout(Some(START_DEADLINE)).expect("a timeout");
    let mut status = [0; 12];
    stream.read_exact(&mut status).expect("a status line");
    assert_eq!(&status, b"HTTP/1.1 100");
    let status = eventually(START_DEADLINE, || {
        node.terminate();
        node.exit_status().ok_or_else(|| node.log.text())
    });
    assert_eq!(status.code(), Some(130), "{}", node.log.text());
}

#[test]
fn stop_signal_during_the_start_is_no_failure() {
    let dir = TempDir::with_prefix("muster-cli-").expect("a temporary directory");
    // The node retries its first lookup until long after the signal.
    let source = muster_tests::target::HttpTarget::open(503);
    let config = Config::new()
        .with_port(free_port)
        .text("cluster", "secret", "Marked-Secret of the members")
        .text("lookup", "type", "address-server")
        .text("lookup", "min-interval", "30s")
        .text("lookup.settings", "url", &format!("http://127.0.0.1:{}/", source.port));
    let mut node = Process::start(&mut command(&config, dir.path()), Some(dir.path()));
    eventually(START_DEADLINE, || ensure(!source.requests().is_empty(), || node.log.text()));
    node.terminate();
    let (status, output) = node.finish(SHORT_TIMEOUT);
    assert!(status.success() && !output.contains("muster ready"), "{status}: {output}");
}
