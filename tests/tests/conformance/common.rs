//! Helpers shared by the conformance tests.

use muster_tests::grpc::SETUP;
use muster_tests::node::binary;
use muster_tests::process::Process;
use muster_tests::wait::ensure;
use muster_tests::{Grpc, Node, eventually};
use serde_json::Value;
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

pub(crate) use muster_tests::udp::hosts;

/// Timeouts that keep an instance alive for a whole test without heartbeats.
pub(crate) const LONG_LIVED: &str =
    "&metadata=preserved.heart.beat.timeout%3D600000%2Cpreserved.ip.delete.timeout%3D600000";

/// Timeout for immediate effects on a busy machine. It is below the UDP resend delay (10 s) and the heartbeat
/// timeout (15 s), so neither can satisfy a test by accident.
pub(crate) const SHORT_TIMEOUT: Duration = Duration::from_secs(9);

/// The time for which a test waits for the effect of a timer. It says nothing about the timer's duration.
pub(crate) const TIMER_DEADLINE: Duration = Duration::from_secs(60);

/// Returns the node shared by all tests that change no switch.
pub(crate) fn node() -> &'static Node {
    static NODE: OnceLock<Node> = OnceLock::new();
    NODE.get_or_init(Node::start)
}

pub(crate) fn secs(seconds: f64) -> Duration {
    Duration::from_secs_f64(seconds)
}

/// Registers `ip:8080` over v1. `extra` is appended to the query.
#[track_caller]
pub(crate) fn register(node: &Node, service: &str, ip: &str, extra: &str) {
    node.post(format!("/nacos/v1/ns/instance?serviceName={service}&ip={ip}&port=8080{extra}")).ok();
}

/// Deregisters `ip:8080` over v1. `extra` is appended to the query.
#[track_caller]
pub(crate) fn deregister(node: &Node, service: &str, ip: &str, extra: &str) {
    node.delete(format!("/nacos/v1/ns/instance?serviceName={service}&ip={ip}&port=8080{extra}")).ok();
}

/// Returns the v1 instance list of a service. `extra` is appended to the query.
#[track_caller]
pub(crate) fn list(node: &Node, service: &str, extra: &str) -> Value {
    node.get(format!("/nacos/v1/ns/instance/list?serviceName={service}{extra}")).json()
}

/// Returns the only host of a service.
#[track_caller]
pub(crate) fn host(node: &Node, service: &str) -> Value {
    let list = list(node, service, "");
    assert_eq!(list["hosts"].as_array().map(Vec::len), Some(1), "{list}");
    list["hosts"][0].clone()
}

/// Returns `ip:port=healthy` for each host of the v1 list, sorted.
#[track_caller]
pub(crate) fn listed_hosts(node: &Node, service: &str) -> Vec<String> {
    hosts(&list(node, service, ""))
}

/// Waits until the v1 list contains exactly the given hosts.
#[track_caller]
pub(crate) fn wait_listed(node: &Node, service: &str, deadline: Duration, expected: &[&str]) {
    eventually(deadline, || {
        let actual = listed_hosts(node, service);
        ensure(actual == expected, || format!("{service}: {actual:?}, not {expected:?}"))
    });
}

/// Sends a light beat for `ip:8080`.
#[track_caller]
pub(crate) fn beat(node: &Node, service: &str, ip: &str) -> Value {
    node.put(format!("/nacos/v1/ns/instance/beat?serviceName={service}&ip={ip}&port=8080")).json()
}

/// Sets a switch persistently.
#[track_caller]
pub(crate) fn set_switch(node: &Node, entry: &str, value: &str) {
    let value = muster_tests::encode(value);
    node.put(format!("/nacos/v1/ns/operator/switches?entry={entry}&value={value}")).ok();
}

/// Returns the admin view of a service's instances, including disabled ones.
#[track_caller]
pub(crate) fn admin_list(node: &Node, service: &str) -> Value {
    node.get(format!("/nacos/v3/admin/ns/instance/list?serviceName={service}")).data()
}

/// Returns the strings of a JSON array, sorted.
pub(crate) fn sorted_strings(value: &Value) -> Vec<String> {
    let text = |v: &Value| v.as_str().unwrap_or("?").to_owned();
    let mut all: Vec<_> = value.as_array().map(|a| a.iter().map(text).collect()).unwrap_or_default();
    all.sort();
    all
}

/// Returns the keys of a JSON object, sorted.
pub(crate) fn keys(value: &Value) -> Vec<&str> {
    let mut all: Vec<_> =
        value.as_object().map(|o| o.keys().map(String::as_str).collect()).unwrap_or_default();
    all.sort_unstable();
    all
}

/// Connects a gRPC naming client to the shared node.
#[track_caller]
pub(crate) fn client() -> Grpc {
    Grpc::connect(node().grpc()).set_up(SETUP)
}

/// Builds an `InstanceRequest` body. `extra` is appended to the instance's fields.
pub(crate) fn instance_body(kind: &str, service: &str, ip: &str, extra: &str) -> String {
    format!(
        r#"{{"headers":{{}},"namespace":"public","serviceName":"{service}","groupName":"DEFAULT_GROUP","type":"{kind}","instance":{{"ip":"{ip}","port":8080,"weight":1.0,"healthy":true,"enabled":true,"ephemeral":true,"clusterName":"DEFAULT","serviceName":"DEFAULT_GROUP@@{service}","metadata":{{}},"instanceHeartBeatInterval":5000,"instanceHeartBeatTimeOut":15000,"ipDeleteTimeout":30000,"instanceIdGenerator":"simple"{extra}}},"module":"naming"}}"#
    )
}

/// Registers `ip:8080` over gRPC.
#[track_caller]
pub(crate) fn grpc_register(client: &Grpc, service: &str, ip: &str) {
    let response = client.call("InstanceRequest", &instance_body("registerInstance", service, ip, ""));
    assert_eq!(response.ok("InstanceResponse")["type"], "registerInstance");
}

/// Builds a request body for a service in the default group. `extra` is appended to its fields.
pub(crate) fn service_body(service: &str, extra: &str) -> String {
    format!(
        r#"{{"headers":{{}},"namespace":"public","serviceName":"{service}","groupName":"DEFAULT_GROUP"{extra},"module":"naming"}}"#
    )
}

/// Subscribes over gRPC and returns the hosts in the response.
#[track_caller]
pub(crate) fn grpc_subscribe(client: &Grpc, service: &str) -> Vec<String> {
    let body = service_body(service, r#","subscribe":true,"clusters":"""#);
    let response = client.call("SubscribeServiceRequest", &body);
    assert_eq!(response.ok("SubscribeServiceResponse")["message"], "success");
    response.hosts()
}

/// Queries a service's hosts over gRPC. `extra` is appended to the body's fields.
#[track_caller]
pub(crate) fn grpc_list(client: &Grpc, service: &str, extra: &str) -> Vec<String> {
    let response = client.call("ServiceQueryRequest", &service_body(service, extra));
    response.ok("QueryServiceResponse");
    response.hosts()
}

/// Runs `muster plugin ...` against the node. Returns whether it succeeded, and its output.
pub(crate) fn plugin(node: &Node, args: &[&str]) -> (bool, String) {
    let server = format!("http://127.0.0.1:{}/nacos", node.port());
    let mut command = Command::new(binary());
    command.arg("plugin").args(args).args(["--server", &server]);
    let (status, output) = Process::start(&mut command, None).finish(secs(120.0));
    (status.success(), output)
}

/// Runs `muster plugin ...`, asserts success and returns its output.
#[track_caller]
pub(crate) fn plugin_ok(node: &Node, args: &[&str]) -> String {
    let (succeeded, output) = plugin(node, args);
    assert!(succeeded, "{args:?}: {output}");
    output
}
