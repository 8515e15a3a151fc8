//! The overview, service and client routes on one node. Every response is checked against its schema.

use crate::common::{LONG_LIVED, node, secs, service_body};
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::openapi::OpenApi;
use muster_tests::process::TARGETS;
use muster_tests::target::HttpTarget;
use muster_tests::wait::{ensure, now_ms};
use muster_tests::{Config, Grpc, Node, Request, encode, eventually, name};
use serde_json::{Value, json};
use std::sync::OnceLock;

const BASE: &str = "/nacos/v3/admin/muster";

fn document() -> &'static OpenApi {
    static DOCUMENT: OnceLock<OpenApi> = OnceLock::new();
    DOCUMENT.get_or_init(|| OpenApi::of(node()))
}

#[track_caller]
fn get(node: &Node, route: &str) -> Value {
    let target = format!("{BASE}/{route}");
    document().data("GET", &target, &node.get(&target))
}

#[track_caller]
fn get_as(user: &UserSession<'_>, route: &str) -> Value {
    let target = format!("{BASE}/{route}");
    document().data("GET", &target, &user.send("GET", &target))
}

/// Waits until `pointer` in the response has the `expected` value, and returns the response.
#[track_caller]
fn wait_for(node: &Node, route: &str, pointer: &str, expected: &Value) -> Value {
    eventually(secs(60.0), || {
        let data = get(node, route);
        ensure(data.pointer(pointer) == Some(expected), || data.to_string()).map(|()| data)
    })
}

fn fields(object: &Value, keys: &[&str]) -> Value {
    keys.iter().map(|key| object[*key].clone()).collect()
}

fn column(list: &Value, pointer: &str) -> Value {
    list.as_array()
        .expect("a list")
        .iter()
        .map(|item| item.pointer(pointer).cloned().unwrap_or_default())
        .collect()
}

fn subscription(namespace: &str, service: &str) -> String {
    json!({"namespace": namespace, "groupName": "DEFAULT_GROUP", "serviceName": service, "subscribe": true})
        .to_string()
}

fn subscriber(node: &Node, namespace: &str, service: &str) -> Grpc {
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    client.call("SubscribeServiceRequest", &subscription(namespace, service)).ok("SubscribeServiceResponse");
    client
}

#[test]
fn a_protected_service_has_actual_and_effective_counts_and_is_the_incident() {
    let (node, namespace) = (node(), name("prod"));
    let service = format!("namespaceId={namespace}&serviceName=stock");
    node.post(format!("/nacos/v3/admin/ns/service?{service}&protectThreshold=0.5&ephemeral=true")).data();
    for (port, extra) in [(1, ""), (2, "&healthy=false"), (3, "&healthy=false"), (4, "&enabled=false")] {
        let instance = format!("{service}&ip=127.0.0.9&port={port}{LONG_LIVED}");
        node.post(format!("/nacos/v1/ns/instance?{instance}{extra}")).ok();
    }
    let _clients = ["stock", "stock", "absent"].map(|service| subscriber(node, &namespace, service));

    let list = get(node, &format!("services?namespaceId={namespace}"));
    let row = list["services"].as_array().unwrap().iter().find(|row| row["serviceName"] == "stock").unwrap();
    let keys = ["status", "total", "healthy", "effectiveHealthy", "disabled", "protected", "subscribers"];
    assert_eq!(fields(row, &keys), json!(["degraded", 4, 1, 3, 1, true, 2]));
    // The other keys include those from the health history, which lags by a moment.
    let counts = |row: &Value| (fields(row, &["namespaceId", "serviceName"]), fields(row, &keys));
    let rows = |query: &str| -> Vec<_> {
        get(node, &format!("services?{query}"))["services"].as_array().unwrap().iter().map(counts).collect()
    };
    assert!(rows("").contains(&counts(row)));
    for (filter, hit, miss) in [("address", "0.9:4", "0.9:5"), ("search", "STOCK", "zone-b")] {
        let found = [hit, miss].map(|text| rows(&format!("namespaceId={namespace}&{filter}={text}")));
        assert_eq!(found, [vec![counts(row)], vec![]], "{filter}");
    }

    let detail = get(node, &format!("services/detail?{service}"));
    assert_eq!(column(&detail["instances"], "/healthy"), json!([true, false, false, true]));
    assert_eq!(column(&detail["instances"], "/effectiveHealthy"), json!([true, true, true, true]));
    assert_eq!(column(&detail["instances"], "/cause/kind"), json!([null, "client", "client", null]));
    assert_eq!(
        fields(&detail["clusters"][0], &["name", "instances", "checked"]),
        json!(["DEFAULT", 4, false])
    );
    get(node, &format!("explain/subscriber?{service}&ip=127.0.0.1"));

    let overview = get(node, &format!("overview?namespaceId={namespace}"));
    assert_eq!(
        fields(&overview["problems"][0], &["code", "severity"]),
        json!(["service-protected", "critical"])
    );
    assert_eq!(column(&overview["incident"]["instances"], "/port"), json!([2, 3]));
    assert_eq!(overview["incident"]["applications"], json!([{"name": "orders-app", "subscribers": 2}]));
    let totals = ["degraded", "instances", "unhealthyInstances", "disabledInstances"];
    assert_eq!(fields(&overview["services"], &totals), json!([1, 4, 2, 1]));
    node.post(format!("/nacos/v1/ns/service?namespaceId={namespace}&serviceName=empty")).ok();
    node.post(format!(
        "/nacos/v1/ns/instance?namespaceId={namespace}&serviceName=fine&ip=127.0.0.1&port=1{LONG_LIVED}"
    ))
    .ok();
    let overview = get(node, &format!("overview?namespaceId={namespace}"));
    assert_eq!(
        fields(&overview["services"], &["total", "healthy"]),
        json!([3, 1]),
        "an empty service is not healthy"
    );

    node.get(format!("{BASE}/services/detail?namespaceId={namespace}&serviceName=unknown")).has(404, "21008");
}

#[test]
fn a_missed_heartbeat_is_the_cause_and_dates_the_problem() {
    let (node, namespace, started) = (node(), name("prod"), now_ms());
    let service = format!("namespaceId={namespace}&serviceName=cart");
    let timeouts = r#"{"preserved.heart.beat.interval":"200","preserved.heart.beat.timeout":"500","preserved.ip.delete.timeout":"900000"}"#;
    node.post(format!("/nacos/v1/ns/instance?{service}&ip=127.0.0.9&port=5&metadata={}", encode(timeouts)))
        .ok();
    let route = format!("overview?namespaceId={namespace}");
    let overview = wait_for(node, &route, "/incident/instances/0/cause/kind", &json!("heartbeat"));
    assert_eq!(overview["problems"][0]["code"], "service-down");
    let since = overview["incident"]["instances"][0]["cause"]["since"].as_u64().unwrap();
    assert!((started - 1_000..now_ms()).contains(&since), "{overview}");
    let dated = |previous: u64| {
        eventually(secs(60.0), || {
            let problem = get(node, &route)["problems"][0].clone();
            ensure(problem["since"].as_u64() > Some(previous), || problem.to_string()).map(|()| problem)
        })
    };
    let down_since = dated(since)["since"].as_u64().unwrap();

    // A service that has subscribers is down after its last instance deregisters.
    let _client = subscriber(node, &namespace, "cart");
    node.delete(format!("/nacos/v1/ns/instance?{service}&ip=127.0.0.9&port=5")).ok();
    assert_eq!(fields(&dated(down_since), &["code", "severity"]), json!(["service-down", "critical"]));
}

#[test]
fn a_client_shows_its_subscriptions_and_unacknowledged_pushes() {
    let (node, service) = (node(), name("pay"));
    let client = subscriber(node, "public", &service);
    let route = format!("services/subscribers?serviceName={service}");
    let list = wait_for(node, &route, "/subscribers/0/push/state", &json!("acknowledged"));
    let id = list["subscribers"][0]["clientId"].as_str().unwrap();
    let clients = get(node, &format!("clients?search={id}"));
    let keys = ["transport", "app", "module", "instances", "subscriptions"];
    assert_eq!(fields(&clients["clients"][0], &keys), json!(["grpc", "orders-app", "naming", 0, 1]));
    assert_eq!(column(&clients["clients"], "/clientId"), json!([id]));

    client.stop_replying();
    node.post(format!("/nacos/v1/ns/instance?serviceName={service}&ip=127.0.0.9&port=6{LONG_LIVED}")).ok();
    wait_for(
        node,
        &format!("clients/detail?clientId={id}"),
        "/subscriptions/0/push/state",
        &json!("failing"),
    );
    let http = get(node, "clients/detail?clientId=127.0.0.9:6%23true");
    assert_eq!(
        (&http["client"]["transport"], &http["instances"][0]["serviceName"]),
        (&json!("http"), &json!(service))
    );
    assert_eq!(node.get(format!("{BASE}/clients/detail?clientId=1_127.0.0.1_1")).status, 404);
}

#[test]
fn a_listener_with_old_content_is_a_problem() {
    let (node, id) = (node(), name("app.yaml"));
    let namespace = name("prod");
    node.post(format!("/nacos/v1/cs/configs?dataId={id}&group=G&tenant={namespace}&content=new"))
        .is(200, "true");
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    let context = json!({"dataId": id, "group": "G", "tenant": namespace, "md5": "0".repeat(32)});
    client.call(
        "ConfigBatchListenRequest",
        &json!({"listen": true, "configListenContexts": [context]}).to_string(),
    );
    let route = format!("overview?namespaceId={namespace}");
    let overview = wait_for(node, &route, "/configs", &json!({"total": 1, "staleListeners": 1}));
    let problem = overview["problems"].as_array().unwrap().last().unwrap();
    assert_eq!(fields(problem, &["code", "dataId", "listeners"]), json!(["config-stale", id, 1]));
}

#[test]
fn an_unsaved_check_runs_once_and_changes_nothing() {
    let (node, service, target) = (node(), name("web"), HttpTarget::open(204));
    let instance = format!("serviceName={service}&ip=127.0.0.1&port={}", target.port);
    node.post(format!("/nacos/v1/ns/instance?{instance}{LONG_LIVED}")).ok();
    let route = format!("{BASE}/services/test-check");
    // A busy machine can miss the default of 500 ms.
    let timeout = encode("muster.check.timeout-ms=10000");
    let send =
        |instance: &str, checker: Value| {
            node.send(&Request::new("POST", &route).form(format!(
                "{instance}&metadata={timeout}&healthChecker={}",
                encode(&checker.to_string())
            )))
        };
    let test = |checker| document().data("POST", &route, &send(&instance, checker));

    let failed = test(json!({"type": "HTTP", "path": "/ready"}));
    assert!(failed["result"]["outcome"].as_str().unwrap().starts_with("failed"), "{failed}");
    assert_eq!(
        test(json!({"type": "HTTP", "rule": "expected", "expectedResponseCode": 204}))["result"]["outcome"],
        "passed"
    );
    let invalid = test(json!({"type": "HTTP", "rule": "expected", "expectedResponseCode": "soon"}));
    assert_eq!(
        (column(&invalid["errors"], "/key"), &invalid["result"]),
        (json!(["expectedResponseCode"]), &Value::Null)
    );
    assert_eq!(column(&test(json!({"type": "GOPHER"}))["errors"], "/key"), json!([""]));
    assert_eq!(target.requests().len(), 2);

    let tested = send(&format!("{instance}&faults=true"), json!({"type": "HTTP"}));
    let faults = &document().data("POST", &route, &tested)["faults"];
    assert_eq!(
        column(faults, "/fault"),
        json!([
            "closed-port",
            "silence",
            "status-500",
            "empty-body",
            "cut-off",
            "closes",
            "noise",
            "unreachable",
            "times-out"
        ])
    );
    assert_eq!(
        column(faults, "/outcome"),
        json!([
            "failed-now",
            "failed",
            "failed-now",
            "passed",
            "failed",
            "failed",
            "failed",
            "failed",
            "failed"
        ])
    );

    let unregistered = format!("serviceName={service}&ip=127.0.0.2&port={}", target.port);
    assert_eq!(send(&unregistered, json!({"type": "TCP"})).status, 404);
    let detail = get(node, &format!("services/detail?serviceName={service}"));
    assert_eq!(fields(&detail["service"], &["status", "checkers"]), json!(["healthy", []]));
}

#[test]
fn an_unsaved_check_does_not_reach_a_denied_target() {
    let (node, target) =
        (Node::with(Config::new().env(TARGETS, "loopback, !127.0.0.1")), HttpTarget::open(200));
    let instance = format!("serviceName=web&ip=127.0.0.1&port={}", target.port);
    node.post(format!("/nacos/v1/ns/instance?{instance}{LONG_LIVED}")).ok();
    let checker = encode(r#"{"type":"HTTP"}"#);
    let tested = node
        .post(format!("{BASE}/services/test-check?{instance}&healthChecker={checker}&faults=true"))
        .data();
    assert_eq!(fields(&tested["result"], &["outcome", "code"]), json!(["inconclusive", "host.off-limits"]));
    assert_eq!(target.requests().len(), 0);

    let members = get(&node, "members");
    assert_eq!(fields(&members, &["standalone", "leader"]), json!([true, node.addr.to_string()]));
    assert_eq!(members["members"][0]["ifStopped"]["writes"], "stop");
}

#[test]
fn a_restricted_user_sees_only_its_own_services_and_their_clients() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let reader = admin.create_user("reader", &[("dev:*:naming/cart", "r")]);
    for (namespace, service, port) in [("dev", "cart", 1), ("dev", "vault", 2), ("prod", "cart", 3)] {
        let instance = format!("namespaceId={namespace}&serviceName={service}&ip=127.0.0.9&port={port}");
        admin.send("POST", &format!("/nacos/v1/ns/instance?{instance}&healthy=false{LONG_LIVED}")).ok();
    }
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    for service in ["cart", "vault"] {
        let request = subscription("dev", service);
        client
            .call_with_token(&admin.token, "SubscribeServiceRequest", &request)
            .ok("SubscribeServiceResponse");
    }

    assert_eq!(get_as(&admin, "overview")["services"]["down"], 3);
    let overview = get_as(&reader, "overview");
    assert_eq!(column(&overview["problems"], "/service/serviceName"), json!(["cart"]));
    assert_eq!(fields(&overview, &["configs", "cluster"]), json!([null, null]));
    assert_eq!(fields(&overview["services"], &["total", "instances"]), json!([1, 1]));
    assert_eq!(column(&get_as(&reader, "services")["services"], "/namespaceId"), json!(["dev"]));
    assert_eq!(get_as(&reader, "services/detail?namespaceId=dev&serviceName=cart")["writable"], false);

    let clients = get_as(&reader, "clients")["clients"].clone();
    assert_eq!(column(&clients, "/subscriptions"), json!([1, 0]));
    assert_eq!(clients[1]["clientId"], "127.0.0.9:1#true");
    let detail =
        get_as(&reader, &format!("clients/detail?clientId={}", clients[0]["clientId"].as_str().unwrap()));
    assert_eq!(column(&detail["subscriptions"], "/serviceName"), json!(["cart"]));

    let status = |method, route: &str| reader.send(method, &format!("{BASE}/{route}")).status;
    assert_eq!(status("GET", "clients/detail?clientId=127.0.0.9:2%23true"), 404);
    assert_eq!(status("GET", "services/subscribers?namespaceId=dev&serviceName=vault"), 403);
    assert_eq!(status("GET", "members"), 403);
    assert_eq!(
        status("POST", "services/test-check?namespaceId=dev&serviceName=cart&ip=127.0.0.9&port=1"),
        403
    );
}

/// From 5,000 instances on, all readers share the summaries of the services.
#[test]
fn overview_of_a_large_registry_follows_changes_and_permissions() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let reader = admin.create_user("reader", &[("public:*:naming/s0", "r")]);
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    let register = |service: &str, is_healthy: bool| {
        let instance = |port| json!({"ip": "127.0.0.2", "port": port, "healthy": is_healthy});
        let instances: Value = (1..=1_000).map(instance).collect();
        let batch = format!(r#","type":"batchRegisterInstance","instances":{instances}"#);
        let body = service_body(service, &batch);
        client.call_with_token(&admin.token, "BatchInstanceRequest", &body).ok("BatchInstanceResponse");
    };
    let totals = |user: &UserSession<'_>| {
        fields(&get_as(user, "overview")["services"], &["total", "instances", "unhealthyInstances"])
    };
    for index in 0..5 {
        register(&format!("s{index}"), true);
    }
    for (is_healthy, unhealthy) in [(true, 0), (false, 1_000), (true, 0)] {
        register("s1", is_healthy);
        eventually(secs(60.0), || {
            let all = totals(&admin);
            ensure(all == json!([5, 5_000, unhealthy]), || all.to_string())
        });
        assert_eq!(totals(&reader), json!([1, 1_000, 0]));
    }
}
