//! A member refuses requests for durable data that it has not loaded. It never responds with "not found".

use muster_tests::grpc::SETUP;
use muster_tests::observe::ELECTION_TIMEOUT;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Grpc, Node, Request, eventually};

const NOT_LOADED: &str = "the durable data of this node is not loaded";
const CONFIGS: &str = "/nacos/v1/cs/configs";

fn publish(node: &Node, id: &str) {
    eventually(ELECTION_TIMEOUT, || {
        let reply = node.post(format!("{CONFIGS}?dataId={id}&group=G&content=text"));
        ensure(reply.status == 200, || reply.body.clone())
    });
}

/// Restarts member 2 with an empty data directory, cut off from the others.
fn restart_with_new_disk(cluster: &mut Cluster) {
    cluster.stop(2);
    cluster.wipe_data(2);
    cluster.isolate(2);
    cluster.revive(2);
}

/// Whether this route or request may be served without durable data.
fn needs_no_data(method: &str, path: &str, permission: &str) -> bool {
    let ends_with_any = |suffixes: &[&str]| suffixes.iter().any(|suffix| path.ends_with(suffix));
    match (method, permission) {
        ("gRPC", _) => [
            "HealthCheckRequest",
            "InstanceRequest",
            "BatchInstanceRequest",
            "ServiceQueryRequest",
            "SubscribeServiceRequest",
        ]
        .contains(&path),
        (_, "read members" | "write members") => true,
        (_, "open") if path.ends_with("/metrics") => path == "/v1/ns/operator/metrics",
        (_, "open") => !path.contains("/auth/") && !path.ends_with("/import/cluster"),
        (_, "read node") => {
            ["/metrics", "/actuator/prometheus"].contains(&path)
                || path.starts_with("/v1/ns/operator/") && ends_with_any(&["/metrics", "/status", "/servers"])
        }
        _ if ends_with_any(&["/v1/cs/health", "/v1/ns/health/server"]) => true,
        _ if path.starts_with("/v3/admin/") => false,
        ("POST" | "DELETE", _) => ends_with_any(&["/ns/instance"]),
        _ => ends_with_any(&["/ns/instance/beat", "/ns/instance/list"]),
    }
}

#[test]
fn requests_that_need_durable_data_are_refused_until_it_is_loaded() {
    let mut cluster = Cluster::start(3);
    publish(cluster.node(0), "app");
    restart_with_new_disk(&mut cluster);
    let node = cluster.node(2);
    let naming = Grpc::connect(node.grpc()).set_up(SETUP);
    let declared = node.get("/nacos/v3/admin/muster/access/rights").data();
    let (mut refused, mut mismatches) = (0, Vec::new());
    for row in declared.as_array().unwrap() {
        let [method, path, permission] = ["method", "path", "right"].map(|key| row[key].as_str().unwrap());
        let is_refused = match method {
            // These act on the cluster, and would do so here.
            _ if permission == "write members" => continue,
            "gRPC" => {
                let response = naming.call(path, "{}");
                response.kind == "ErrorResponse" && response.text.contains(NOT_LOADED)
            }
            _ => {
                let method = if method == "ANY" { "GET" } else { method };
                let reply = node.send(&Request::new(method, format!("/nacos{path}")));
                reply.status == 503 && reply.body.contains(NOT_LOADED)
            }
        };
        refused += usize::from(is_refused);
        if is_refused == needs_no_data(method, path, permission) {
            mismatches.push(format!("{method} {path} ({permission}): refused is {is_refused}"));
        }
    }
    assert_eq!(mismatches, [""; 0]);
    assert!(refused > 200, "only {refused} were tried");

    // Ephemeral instances need no durable data.
    node.post("/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.1&port=80").is(200, "ok");
    node.get("/nacos/v1/ns/instance/list?serviceName=web").has(200, "127.0.0.1");

    // A configuration client is sent to another member even if it makes no request.
    let listener = Grpc::connect(node.grpc());
    listener.open();
    listener.send_on_stream("ConnectionSetupRequest", &SETUP.replace("naming", "config"));
    eventually(ELECTION_TIMEOUT, || ensure(listener.is_stream_closed(), || "it is still connected".into()));

    cluster.heal(2);
    cluster.wait_all_ready();
    node.get(format!("{CONFIGS}?dataId=app&group=G")).is(200, "text");
    node.get(format!("{CONFIGS}?dataId=none&group=G")).is(404, "config data not exist\n");
}

#[test]
fn a_user_who_is_not_loaded_is_not_reported_as_unknown() {
    let mut cluster = Cluster::start_with(3, |config| config.text("access", "clients", "login"));
    restart_with_new_disk(&mut cluster);
    let register = "/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.1&port=80&username=shop&password=any";
    cluster.node(2).post(register).has(503, NOT_LOADED);
    let client = Grpc::connect(cluster.node(2).grpc()).set_up(SETUP);
    let response = client.call_with_token("token", "InstanceRequest", "{}");
    assert!(response.fails("ErrorResponse", 500, 500).contains(NOT_LOADED));
}

#[test]
fn restarted_member_without_quorum_serves_local_data_and_never_returns_not_found() {
    let mut cluster = Cluster::start(3);
    publish(cluster.node(2), "before");
    cluster.stop(2);
    publish(cluster.node(0), "meanwhile");
    cluster.isolate(2);
    cluster.revive(2);
    let node = cluster.node(2);
    node.get(format!("{CONFIGS}?dataId=before&group=G")).is(200, "text");
    for path in [CONFIGS, "/nacos/v2/cs/config", "/nacos/v3/client/cs/config"] {
        node.get(format!("{path}?dataId=meanwhile&group=G&groupName=G")).has(503, "may exist");
    }
    let client = Grpc::connect(node.grpc()).set_up(&SETUP.replace("naming", "config"));
    let query = |id| client.call("ConfigQueryRequest", &format!(r#"{{"dataId":"{id}","group":"G"}}"#));
    assert_eq!(query("before").ok("ConfigQueryResponse")["content"], "text");
    query("meanwhile").fails("ErrorResponse", 500, 301);
}
