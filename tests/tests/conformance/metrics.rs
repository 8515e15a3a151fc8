//! `/metrics` and the node status.

use crate::common::list;
use muster_tests::grpc::SETUP;
use muster_tests::metrics::lint;
use muster_tests::{Grpc, Node, addr, name};
use serde_json::json;

#[test]
fn metrics_follow_conventions_and_count_requests_by_route() {
    let (node, service, ip) = (Node::start(), name("orders"), addr());
    for _ in 0..3 {
        node.post(format!("/nacos/v1/ns/instance?serviceName={service}&ip={ip}&port=80")).ok();
        list(&node, &service, "");
    }
    assert_eq!(node.post("/nacos/v1/ns/instance?serviceName=x").status, 400);
    let secret = "whatever-a-client-sends";
    assert_eq!(node.get(format!("/nacos/v1/ns/{secret}")).status, 501);
    assert_eq!(node.get(format!("/{secret}")).status, 404);
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    client.wait_registered();
    client.call("HealthCheckRequest", "{}").ok("HealthCheckResponse");
    client.call(&format!("{secret}Request"), "{}").fails("ErrorResponse", 500, 302);

    // Scrape configurations may have parameters that the node does not know.
    let text = node.get("/metrics?former=false").body;
    assert_eq!(lint(&text), [""; 0], "{text}");
    assert!(!text.contains(secret), "{text}");
    for line in [
        "muster_up 1",
        "muster_ready 1",
        "muster_writes_possible 1",
        "muster_numbers_known 1",
        "muster_http_requests_total{method=\"POST\",route=\"/v1/ns/instance\",code=\"2xx\"} 3",
        "muster_http_requests_total{method=\"POST\",route=\"/v1/ns/instance\",code=\"4xx\"} 1",
        "muster_http_requests_total{method=\"ANY\",route=\"unmatched\",code=\"4xx\"} 1",
        "muster_http_requests_total{method=\"ANY\",route=\"unmatched\",code=\"5xx\"} 1",
        "muster_http_request_duration_seconds_count{method=\"POST\",route=\"/v1/ns/instance\"} 4",
        "muster_grpc_requests_total{type=\"other\",outcome=\"refused\"} 1",
        "muster_raft_role{role=\"leader\"} 1",
        "muster_raft_role{role=\"follower\"} 0",
        "muster_raft_voters 1",
        "muster_raft_quarantined 0",
    ] {
        assert!(text.lines().any(|found| found == line), "{line}\nin\n{text}");
    }
    // The test client also sends health checks until it is registered, so the count varies.
    let series = "muster_grpc_requests_total{type=\"HealthCheckRequest\",outcome=\"answered\"} ";
    assert!(text.lines().any(|line| line.starts_with(series)), "{text}");
    for name in [
        "muster_raft_committed_index",
        "muster_raft_log_bytes",
        "muster_data_file_bytes",
        "muster_disk_free_bytes",
        "process_open_fds",
        "process_cpu_seconds_total",
    ] {
        assert!(node.metric(name) > 0.0, "{name}\nin\n{text}");
    }
    let (reported, measured) = (node.metric("process_resident_memory_bytes"), node.resident_bytes() as f64);
    assert!((reported - measured).abs() < 0.5 * measured, "{reported} {measured}");
    assert_eq!(lint(&node.get("/nacos/metrics").body), [""; 0]);
}

#[test]
fn status_reports_ready_current_and_writable() {
    let node = Node::start();
    let status = node.get("/nacos/v3/admin/muster/status").data();
    let yes = json!({"ok": true, "reason": null});
    for condition in ["ready", "dataCurrent", "writesPossible"] {
        assert_eq!(status[condition], yes, "{status}");
    }
    assert_eq!((&status["status"], &status["raft"]["role"]), (&json!("UP"), &json!("leader")));
    let members = node.get("/nacos/v3/admin/muster/status?scope=cluster").data();
    assert_eq!((members.as_array().map(Vec::len), &members[0]["older"]), (Some(1), &json!(false)));
    assert_eq!(node.get("/nacos/v3/admin/muster/status?scope=world").status, 400);
}
