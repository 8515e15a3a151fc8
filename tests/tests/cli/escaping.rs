//! Control characters in user input are escaped in the log and in command output.

use super::DEADLINE;
use muster_tests::node::binary;
use muster_tests::process::run;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, encode, eventually};
use serde_json::{Value, json};
use std::process::Command;

const TEXT: &str = "a\u{1b}[2J\u{9b}\nforged";

fn muster(node: &Node, args: &[&str]) -> String {
    run(
        Command::new(binary()).args(args).args(["--server", &format!("http://{}/nacos", node.addr)]),
        DEADLINE,
    )
}

#[track_caller]
fn assert_harmless(output: &str) {
    assert!(output.contains("forged") && !output.contains("\nforged"), "{output:?}");
    assert!(!output.contains(['\u{1b}', '\u{9b}']), "{output:?}");
}

#[test]
fn commands_escape_control_characters_but_piped_content_is_exact() {
    let node = Node::start();
    node.post(format!(
        "/nacos/v1/ns/service?serviceName=s&metadata={}",
        encode(&json!({"k": TEXT}).to_string())
    ))
    .ok();
    node.post(format!("/nacos/v1/cs/configs?dataId=a&group=DEFAULT_GROUP&content={}", encode(TEXT)))
        .is(200, "true");
    let audit = muster(&node, &["audit"]);
    assert_harmless(&audit);
    assert!(audit.contains(r"a\u001b[2J\u009b\nforged"), "{audit}");
    assert_harmless(&muster(&node, &["explain", "subscriber", "s", "127.0.0.1", "--app", TEXT]));
    let as_json = muster(&node, &["config", "get", "a", "-o", "json"]);
    assert_harmless(&as_json);
    assert_eq!(serde_json::from_str::<Value>(&as_json).expect("JSON")["content"], TEXT);
    assert_eq!(muster(&node, &["config", "get", "a"]).trim_end(), TEXT);
}

#[test]
fn the_log_escapes_control_characters() {
    for format in ["text", "json"] {
        let node = Node::with(Config::new().text("log", "format", format).env("MUSTER_LOG", "debug"));
        let refused = node.get(format!("/nacos/v2/core/cluster/node/list?state={}", encode(TEXT)));
        refused.has(400, "forged");
        eventually(DEADLINE, || ensure(node.log().contains("forged"), || node.log()));
        assert_harmless(&node.log());
    }
}
