//! The first things that a new user types work, or get their remedy.

use super::DEADLINE;
use super::naming::{exits, json};
use muster_tests::Node;
use muster_tests::cli::muster;
use muster_tests::node::binary;
use muster_tests::process::Process;
use muster_tests::target::HttpTarget;
use std::io::Write;
use std::process::Command;

#[test]
fn grpc_port_as_the_server_gets_the_http_port() {
    let node = Node::start();
    let grpc = node.grpc();
    for command in [&["status"][..], &["status", "--wait"], &["service", "create", "web"]] {
        let (code, output) = muster(&[command, &["--server", &format!("http://{grpc}")]].concat());
        let expected = format!("pass its HTTP port, {}", grpc.port() - 1_000);
        assert!(code == Some(1) && output.trim_end().ends_with(&expected), "{output}");
    }
}

#[test]
fn login_names_bootstrap_until_there_is_an_administrator() {
    let node = Node::start();
    let with_password = |arguments: &[&str], password: &str| {
        let mut command = Command::new(binary());
        command.args(arguments).env("MUSTER_SERVER", format!("http://127.0.0.1:{}", node.port()));
        let mut process = Process::start_with_input(&mut command, node.directory());
        writeln!(process.input().expect("a pipe"), "{password}").expect("written");
        process.finish(DEADLINE)
    };
    let names_bootstrap = || {
        let (status, output) = with_password(&["login", "nacos"], "nacos");
        assert!(status.code() == Some(1) && output.contains("wrong user or password"), "{output}");
        output.contains("`muster access bootstrap`")
    };
    assert!(names_bootstrap());
    assert!(with_password(&["access", "bootstrap"], "a long admin password").0.success());
    assert!(!names_bootstrap());
}

#[test]
fn plugin_settings_are_pairs_that_win_over_json() {
    let target = HttpTarget::open(200);
    let address = format!("--target=127.0.0.1:{}", target.port);
    for command in ["probe", "plugin"] {
        let path = format!("path=/{command}");
        let json = r#"--settings={"path":"/json","headers":"A:b"}"#;
        let (code, output) = muster(&[command, "run", "HTTP", &path, &address, json, "--deadline=20s"]);
        assert_eq!(code, Some(0), "{output}");
        let request = target.requests().pop().expect("a request");
        assert_eq!(request.line, format!("GET /{command} HTTP/1.1"));
        assert!(request.headers.contains(&("a".into(), "b".into())));
    }
    let node = Node::start();
    exits(&node, 0, "plugin bind subset size=2 --service web --timeout 5s");
    assert!(json(&node, "plugin filters").to_string().contains(r#"{"size":"2"}"#));
}
