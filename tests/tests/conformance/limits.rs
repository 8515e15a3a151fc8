//! Per-address rate limits.

use muster_tests::{Config, Grpc, Node, Request};

/// Enough requests to exceed a limit of two per second, even on a busy machine.
const BURST_SIZE: usize = 60;

#[test]
fn rate_limit_applies_per_api() {
    let apis = ["\"GET /v1/cs/configs\"", "ConfigQueryRequest"];
    let config = apis.iter().fold(Config::new(), |config, api| config.set("limits.apis", api, "2"));
    let node = Node::with(config);
    let replies: Vec<_> =
        (0..BURST_SIZE).map(|_| node.get("/nacos/v1/cs/configs?dataId=a.yaml&group=G")).collect();
    assert_eq!(replies[0].status, 404);
    let refused = replies.iter().find(|reply| reply.status == 429).expect("a rate-limited request");
    refused.has(429, "more than 2 requests a second from one address");
    assert_eq!(refused.header("retry-after"), Some("1"));

    let client = Grpc::connect(node.grpc()).set_up(muster_tests::grpc::SETUP);
    let query = r#"{"headers":{},"dataId":"a.yaml","group":"G","tenant":"","module":"config"}"#;
    let mut responses = (0..BURST_SIZE).map(|_| client.call("ConfigQueryRequest", query).json);
    let refused = responses.find(|response| response["errorCode"] == 503).expect("a rate-limited request");
    assert!(
        refused["message"].as_str().is_some_and(|text| text.starts_with("Tps Flow restricted")),
        "{refused}"
    );

    // APIs without a limit are unaffected.
    assert!((0..BURST_SIZE).all(|_| node.get("/nacos/v1/ns/instance/list?serviceName=s").status == 200));
}

#[test]
fn rate_limit_applies_per_client() {
    let node = Node::with(Config::new().set("limits", "client", "2"));
    let statuses: Vec<u16> =
        (0..BURST_SIZE).map(|_| node.get("/nacos/v1/ns/instance/list?serviceName=s").status).collect();
    assert!(statuses.starts_with(&[200; 2]) && statuses.contains(&429), "{statuses:?}");
}

/// Without trusted proxies, `X-Forwarded-For` is ignored.
#[test]
fn forwarded_header_does_not_bypass_the_rate_limit() {
    let node = Node::with(Config::new().set("limits", "client", "2").set("http", "proxies", "[]"));
    let status_of = |nth: usize| {
        let request = Request::new("GET", "/nacos/v1/ns/instance/list?serviceName=s");
        node.send(&request.header("X-Forwarded-For", &format!("127.7.{}.1", nth % 250))).status
    };
    assert!((0..BURST_SIZE).any(|nth| status_of(nth) == 429));
}
