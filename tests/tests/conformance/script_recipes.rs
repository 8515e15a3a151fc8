//! The recipes whose real servers do not run in every test run, against mocks.

use crate::script_checks::{DEADLINE, SECRET, assert_verdicts, config, probe, register, test_check};
use crate::script_warnings::warnings;
use muster_tests::ports::free_port;
use muster_tests::recipes::{recipe, recipes};
use muster_tests::target::{HttpTarget, TcpTarget};
use muster_tests::{Node, encode};
use ring::hmac;
use serde_json::json;
use std::io::{Read, Write};
use std::net::TcpListener;

/// Starts a node that probes only on request.
fn node() -> Node {
    Node::with(config().text("health", "first-delay", "10m"))
}

#[test]
fn no_recipe_gets_a_warning() {
    let node = node();
    let instance = register(&node, free_port());
    for (file, script) in recipes() {
        let test = probe(&node, &instance, &script);
        assert!(test["result"].is_object() && warnings(&test).is_empty(), "{file}: {test}");
    }
}

#[test]
fn http_recipes_follow_the_response() {
    let node = node();
    let target = HttpTarget::open(200);
    let instance = register(&node, target.port);
    let block = |time: u64| json!({"result": {"timestamp": format!("{time:#x}")}});
    let now = std::time::UNIX_EPOCH.elapsed().expect("after 1970").as_secs();
    for (name, status, body, expected) in [
        ("elasticsearch", 200, json!({"status": "green"}), "passed"),
        ("elasticsearch", 200, json!({"status": "yellow"}), "warning"),
        ("elasticsearch", 200, json!({"status": "red"}), "failed script.unhealthy red"),
        ("elasticsearch", 503, json!({}), "failed script.unhealthy status 503"),
        ("elasticsearch", 401, json!({}), "inconclusive script.inconclusive"),
        ("block-age", 200, block(now + 600), "passed"),
        ("block-age", 200, block(now - 600), "failed script.unhealthy the last block"),
        ("block-age", 200, json!({"result": null}), "failed script.unhealthy it has no block"),
        ("stalled", 200, json!({"processed": 1}), "inconclusive script.no-state"),
        ("stalled", 500, json!({}), "failed script.unhealthy status 500"),
        ("signed", 403, json!({}), "inconclusive script.inconclusive"),
        ("signed", 200, json!({}), "passed"),
    ] {
        target.set_status(status);
        target.set_body(&body.to_string());
        assert_verdicts(&node, &instance, &[(recipe(name).as_str(), expected)]);
        let test = probe(&node, &instance, &recipe(name));
        assert!(warnings(&test).is_empty(), "{name}: {test}");
    }
    let signed = target.requests().pop().expect("a request");
    let header = |name: &str| &signed.headers.iter().find(|(key, _)| key == name).expect("the header").1;
    let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
    let tag = hmac::sign(&key, format!("GET /health {}", header("x-timestamp")).as_bytes());
    let digits: Vec<_> = tag.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(*header("x-signature"), digits.concat());
}

/// Runs a recipe against a server that sends `reply`, and returns what that server received.
#[track_caller]
fn exchange(node: &Node, name: &str, reply: Vec<u8>, expected: &str) -> Vec<u8> {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let instance = register(node, listener.local_addr().expect("bound").port());
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a connection");
        stream.set_read_timeout(Some(DEADLINE)).expect("a valid timeout");
        stream.write_all(&reply).expect("sent");
        let mut request = Vec::new();
        // The probe may end with a reset.
        let _ = stream.read_to_end(&mut request);
        request
    });
    assert_verdicts(node, &instance, &[(recipe(name).as_str(), expected)]);
    server.join().expect("no panic")
}

#[test]
fn binary_recipes_frame_their_messages() {
    let node = node();
    let dubbo = |flags, status| vec![0xda, 0xbb, flags, status, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1, b'N'];
    assert_eq!(exchange(&node, "dubbo", dubbo(0x22, 20), "passed"), dubbo(0xe2, 0));
    exchange(&node, "dubbo", dubbo(0x22, 80), "failed script.unhealthy status 80");

    let frame = |header: &str, body: &str| {
        let length = |bytes: usize| u32::try_from(bytes).expect("small").to_be_bytes();
        let lengths = [length(4 + header.len() + body.len()), length(header.len())].concat();
        [&lengths, header.as_bytes(), body.as_bytes()].concat()
    };
    let request = frame(r#"{"code":28,"flag":0,"language":"JAVA","opaque":1,"version":0}"#, "");
    assert_eq!(exchange(&node, "rocketmq", frame(r#"{"code":0}"#, "{}"), "passed"), request);
    let busy = frame(r#"{"code":2,"remark":"busy"}"#, "");
    exchange(&node, "rocketmq", busy, "failed script.unhealthy code 2: busy");
}

#[test]
fn a_port_from_the_metadata_must_be_listed() {
    let node = node();
    let [up, down, unlisted] = [200, 503, 200].map(HttpTarget::open);
    let closed = free_port();
    let ports = format!("{}, {}, {closed}", up.port, down.port);
    let checker = json!({"type": "SCRIPT", "script": recipe("management-port"), "ports": ports});
    for (port, code) in [
        (up.port.to_string(), ""),
        (down.port.to_string(), "script.unhealthy"),
        (closed.to_string(), "script.refused"),
        (unlisted.port.to_string(), "script.denied"),
        ("http".to_owned(), "script.error"),
    ] {
        let own = TcpTarget::open();
        let instance = format!("serviceName=s&ip=127.0.0.1&port={}", own.port);
        let metadata = encode(&format!("management.port={port}"));
        node.post(format!("/nacos/v1/ns/instance?{instance}&ephemeral=false&metadata={metadata}")).ok();
        let test = test_check(&node, &instance, &checker);
        assert_eq!(test["result"]["code"], code, "{test}");
    }
    assert_eq!(unlisted.requests().len(), 0);
}
