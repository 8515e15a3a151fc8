//! Client address resolution and detection of local callers.

use muster_tests::login::{admin_password, bootstrap_admin};
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, Request, encode, eventually, name};
use serde_json::json;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);

/// Publishes a configuration with these `X-Forwarded-For` lines and returns the recorded client address.
fn recorded_address(node: &Node, lines: &[&str]) -> String {
    let id = name("app");
    let publish = Request::new("POST", format!("/nacos/v1/cs/configs?dataId={id}&group=G&content=a"));
    let publish = lines.iter().fold(publish, |request, line| request.header("X-Forwarded-For", line));
    node.send(&publish).is(200, "true");
    let detail = node.get(format!("/nacos/v1/cs/configs?show=all&dataId={id}&group=G")).json();
    detail["createIp"].as_str().expect("an address").to_owned()
}

#[test]
fn forwarded_addresses_are_read_from_the_right_past_trusted_proxies() {
    let node = Node::start();
    assert_eq!(recorded_address(&node, &["127.0.0.1, 192.0.2.7"]), "192.0.2.7");
    assert_eq!(recorded_address(&node, &["192.0.2.9", "192.0.2.7:51234"]), "192.0.2.7");
    assert_eq!(recorded_address(&node, &["192.0.2.7, 10.0.0.1"]), "10.0.0.1");
    let node = Node::with(Config::new().set("http", "proxies", r#"["loopback", "10.0.0.1"]"#));
    assert_eq!(recorded_address(&node, &["192.0.2.9, 192.0.2.7, 10.0.0.1"]), "192.0.2.7");
}

#[test]
fn a_proxy_does_not_open_a_default_node_to_other_machines() {
    const CONFIG: &str = "/nacos/v1/cs/configs?dataId=db&group=G";
    let node = Node::with(Config::new().unset("access", "clients").set("http", "proxies", "[]"));
    bootstrap_admin(&node);
    node.post(format!("{CONFIG}&content=hush")).is(200, "true");
    node.send(&Request::new("GET", CONFIG).header("X-Forwarded-For", "127.0.0.9")).is(200, "hush");
    for (name, value) in [
        ("X-Forwarded-For", "192.0.2.7, 127.0.0.1"),
        ("X-Real-IP", "192.0.2.7"),
        ("Forwarded", "for=192.0.2.7"),
    ] {
        let send = |method, target: &str| node.send(&Request::new(method, target).header(name, value));
        for method in ["GET", "DELETE"] {
            let refusal = send(method, CONFIG);
            assert!(refusal.status == 403 && refusal.body.contains("clients = "), "{name}: {}", refusal.body);
        }
        assert_eq!(send("GET", "/nacos/v3/auth/session").data()["access"]["configs"]["read"], "none");
        assert_eq!(send("POST", "/nacos/v1/auth/login?username=nacos&password=wrong").status, 403);
        let login = format!("/nacos/v1/auth/login?username=nacos&password={}", encode(&admin_password()));
        let token = send("POST", &login).json()["accessToken"].as_str().expect("a token").to_owned();
        send("GET", &format!("{CONFIG}&accessToken={token}")).is(200, "hush");
    }
}

/// Registers an unhealthy instance at `port` with an HTTP check, and waits until that check gets `status`.
#[track_caller]
fn assert_check_status(node: &Node, port: u16, path: &str, status: u16) {
    let service = name("web");
    let checker =
        json!({"type": "HTTP", "path": path, "rule": "expected", "expectedResponseCode": status}).to_string();
    node.post(format!("/nacos/v1/ns/service?serviceName={service}")).ok();
    let cluster = format!("serviceName={service}&clusterName=DEFAULT");
    let ports = "checkPort=80&useInstancePort4Check=true";
    node.put(format!("/nacos/v1/ns/cluster?{cluster}&{ports}&healthChecker={}", encode(&checker))).ok();
    node.post(format!(
        "/nacos/v1/ns/instance?{cluster}&ip=127.0.0.1&port={port}&ephemeral=false&healthy=false"
    ))
    .ok();
    eventually(DEADLINE, || {
        let list = node.get(format!("/nacos/v1/ns/catalog/instances?{cluster}&pageNo=1&pageSize=9")).json();
        ensure(list["list"][0]["healthy"] == true, || format!("{path} does not give {status}: {list}"))
    });
}

#[test]
fn a_health_check_is_not_a_local_caller() {
    const LOCAL_ONLY: &str = "/nacos/v2/core/loader/reloadCurrent?count=0";
    let (node, neighbour, target) = (Node::start(), Node::start(), HttpTarget::open(200));
    assert_eq!(node.get(LOCAL_ONLY).status, 200);
    std::thread::scope(|scope| {
        for (port, path, status) in [
            (node.port(), LOCAL_ONLY, 403),
            (node.port(), "/nacos/v3/admin/muster/access/file", 403),
            (neighbour.port(), LOCAL_ONLY, 403),
            (node.port(), "/nacos/actuator/health", 200),
            (target.port, "/health", 200),
        ] {
            let node = &node;
            scope.spawn(move || assert_check_status(node, port, path, status));
        }
    });
    assert_eq!(node.get(LOCAL_ONLY).status, 200);
}
