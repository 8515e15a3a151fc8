//! `-o json`: standard output is one JSON document, whatever the exit code.

use muster_tests::node::binary;
use muster_tests::target::TcpTarget;
use muster_tests::{Node, Request};
use serde_json::{Value, json};
use std::process::Command;

/// Runs a command in the node's directory, and returns its exit code and standard output.
fn run(node: &Node, line: &str) -> (Option<i32>, String) {
    let output = Command::new(binary())
        .args(line.split(' '))
        .env("MUSTER_SERVER", format!("http://127.0.0.1:{}/nacos", node.port()))
        .current_dir(node.directory())
        .output()
        .expect("the command runs");
    eprintln!("{line}: {}", String::from_utf8_lossy(&output.stderr));
    (output.status.code(), String::from_utf8(output.stdout).expect("UTF-8"))
}

#[track_caller]
fn json(node: &Node, code: i32, line: &str) -> Value {
    let (actual, text) = run(node, &format!("{line} -o json"));
    assert_eq!(actual, Some(code), "{line}: {text}");
    serde_json::from_str(&text).expect(line)
}

#[test]
fn commands_print_json() {
    let node = Node::start();
    let form = "dataId=a.txt&group=DEFAULT_GROUP&content=one";
    node.http().send(&Request::new("POST", "/nacos/v1/cs/configs").form(form)).is(200, "true");
    std::fs::write(node.directory().join("two"), "two").unwrap();
    assert_eq!(run(&node, "config export a.zip").0, Some(0));
    let target = TcpTarget::open();
    for (code, line, pointer, expected) in [
        (0, "status", "/well", json!(true)),
        (0, "raft status", "/leader", node.get("/nacos/v3/admin/core/ops/raft").data()["leader"].clone()),
        (2, "check-config two", "/valid", json!(false)),
        (0, "plugin filters", "", json!([])),
        (0, "plugin labels", "", json!([])),
        (0, "plugin status TCP", "/0/name", json!("TCP")),
        (0, &format!("probe run TCP --target 127.0.0.1:{}", target.port), "/verdict", json!("passed")),
        (1, "config diff a.txt --file two", "/equal", json!(false)),
        (0, "config import a.zip --policy skip", "/skipCount", json!(1)),
        (1, "config import a.zip", "/failData/0/dataId", json!("a.txt")),
        (0, "access permissions /v3/admin/core/ops/raft", "/0/method", json!("GET")),
        (0, "plugin keygen team", "/publicFile", json!("team.pub")),
    ] {
        let document = json(&node, code, line);
        assert_eq!(document.pointer(pointer), Some(&expected), "{line}: {document}");
    }
    assert!(json(&node, 0, "access key add ci --allow node/*=r")["key"].is_string());
    assert_eq!(json(&node, 1, "access check key:ci write plugins/TCP")["allowed"], false);
    assert!(json(&node, 0, "access whoami")["administrator"].is_boolean());
    assert!(run(&node, "status -o yaml").1.contains("well: true"));
}

#[test]
fn status_lists_lockouts_only_on_request_until_there_is_an_administrator() {
    let node = Node::start();
    for agent in ["app", "muster/0.4.0"] {
        node.send(&Request::new("GET", "/nacos/v1/ns/instance/list?serviceName=a").agent(agent)).json();
    }
    let (code, text) = run(&node, "status");
    assert_eq!(
        (code, text.lines().skip(2).collect()),
        (Some(0), vec!["", "The cluster is healthy."]),
        "{text}"
    );
    let listed = run(&node, "status --lockouts").1;
    assert!(
        listed.contains("- 127.0.0.1 (app) sends no credentials") && !listed.contains("(muster/"),
        "{listed}"
    );
    assert!(json(&node, 0, "status").to_string().contains(r#""agent":"app""#));
}
