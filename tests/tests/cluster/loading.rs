//! A member refuses requests for durable data that it has not loaded. It never responds with "not found".

use muster_tests::grpc::SETUP;
use muster_tests::observe::{ELECTION_TIMEOUT, assert_withdrawn};
use muster_tests::requests::publish_eventually;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Grpc, Request, eventually};

const NOT_LOADED: &str = "the durable data of this node is not loaded";
const CONFIGS: &str = "/nacos/v1/cs/configs";

/// Restarts member 2 with an empty data directory, cut off from the others.
fn restart_with_new_disk(cluster: &mut Cluster) {
    cluster.stop(2);
    cluster.wipe_data(2);
    cluster.isolate(2);
    cluster.revive(2);
}

/// Whether a member without durable data serves this route.
fn needs_no_data(path: &str, permission: &str) -> bool {
    let ends_with_any = |suffixes: &[&str]| suffixes.iter().any(|suffix| path.ends_with(suffix));
    match permission {
        "read members" | "write members" => true,
        "open" if path.ends_with("/metrics") => path == "/v1/ns/operator/metrics",
        "open" => !path.contains("/auth/") && !path.ends_with("/import/cluster"),
        "read node" => {
            ["/metrics", "/actuator/prometheus"].contains(&path)
                || path.starts_with("/v1/ns/operator/") && ends_with_any(&["/metrics", "/status", "/servers"])
        }
        _ => ends_with_any(&["/v1/cs/health", "/v1/ns/health/server"]),
    }
}

#[test]
fn member_without_data_serves_only_requests_about_itself() {
    let mut cluster = Cluster::start(3);
    publish_eventually(cluster.node(0), "app", "text");
    restart_with_new_disk(&mut cluster);
    let node = cluster.node(2);
    let declared = node.get("/nacos/v3/admin/muster/access/rights").data();
    let (mut refused, mut mismatches) = (0, Vec::new());
    for row in declared.as_array().unwrap() {
        let [method, path, permission] = ["method", "path", "right"].map(|key| row[key].as_str().unwrap());
        // These act on the cluster, and would do so here.
        if method == "gRPC" || permission == "write members" {
            continue;
        }
        let reply =
            node.send(&Request::new(if method == "ANY" { "GET" } else { method }, format!("/nacos{path}")));
        let is_refused = reply.status == 503 && reply.body.contains(NOT_LOADED);
        refused += usize::from(is_refused);
        if is_refused == needs_no_data(path, permission) {
            mismatches.push(format!("{method} {path} ({permission}): refused is {is_refused}"));
        }
    }
    assert_eq!(mismatches, [""; 0]);
    assert!(refused > 200, "only {refused} were tried");

    assert_withdrawn(node);
    // Some SDKs set up a connection although its server check has failed.
    let client = Grpc::connect(node.grpc());
    client.open();
    client.send_on_stream("ConnectionSetupRequest", SETUP);
    eventually(ELECTION_TIMEOUT, || ensure(client.is_stream_closed(), || "it is still connected".into()));

    cluster.heal(2);
    cluster.wait_all_ready();
    node.get(format!("{CONFIGS}?dataId=app&group=G")).is(200, "text");
    node.get(format!("{CONFIGS}?dataId=none&group=G")).is(404, "config data not exist\n");
}

#[test]
fn restarted_member_without_quorum_serves_local_data_and_never_returns_not_found() {
    let mut cluster = Cluster::start(3);
    publish_eventually(cluster.node(2), "before", "text");
    cluster.stop(2);
    publish_eventually(cluster.node(0), "meanwhile", "text");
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
