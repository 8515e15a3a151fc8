//! gRPC transport and handshake (area J of the Nacos behaviour list).

use crate::common::{
    SHORT_TIMEOUT, client, grpc_register, grpc_subscribe, instance_body, listed_hosts, node, secs,
    service_body,
};
use muster_tests::grpc::{Payload, SETUP, frame};
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, addr, eventually, name, never};
use prost::Message as _;
use serde_json::{Value, json};

const UNARY: &str = "/Request/request";
const HEALTH: &str = r#"{"headers":{},"module":"internal"}"#;
const HEALTHY: &str = r#"{"resultCode":200,"errorCode":0,"success":true}"#;
/// The setup request of the Java 3.x client.
const JAVA_SETUP: &str = r#"{"headers":{},"clientVersion":"Nacos-Java-Client:v3.1.0","tenant":"public","labels":{"source":"sdk","module":"naming","AppName":"orders-app","tls.enable":"false"},"abilityTable":{"fuzzyWatch":true,"lock":true,"mcp":true},"module":"internal"}"#;

/// `ServerCheckRequest` of the specification, byte by byte.
const SERVER_CHECK: [u8; 60] = [
    0x12, 0x14, 0x1a, 0x12, 0x53, 0x65, 0x72, 0x76, 0x65, 0x72, 0x43, 0x68, 0x65, 0x63, 0x6b, 0x52, 0x65,
    0x71, 0x75, 0x65, 0x73, 0x74, 0x1a, 0x24, 0x12, 0x22, 0x7b, 0x22, 0x68, 0x65, 0x61, 0x64, 0x65, 0x72,
    0x73, 0x22, 0x3a, 0x7b, 0x7d, 0x2c, 0x22, 0x6d, 0x6f, 0x64, 0x75, 0x6c, 0x65, 0x22, 0x3a, 0x22, 0x69,
    0x6e, 0x74, 0x65, 0x72, 0x6e, 0x61, 0x6c, 0x22, 0x7d,
];

fn connect() -> Grpc {
    Grpc::connect(node().grpc())
}

/// Returns the node's connection list.
fn connections(node: &Node) -> Value {
    node.get("/nacos/v2/core/loader/current").json()
}

fn id(client: &Grpc) -> String {
    let response = client.call("ServerCheckRequest", HEALTH);
    response.ok("ServerCheckResponse")["connectionId"].as_str().unwrap_or_default().to_owned()
}

#[test]
fn n203_n205_n206_n207_documented_server_check_returns_the_connection_id() {
    let client = connect();
    let bytes = client.call_raw(UNARY, &SERVER_CHECK).expect("a response");
    let payload = Payload::decode(&bytes[..]).expect("a Payload");
    // Only the type and the body are set.
    assert_eq!(bytes[..23], *b"\x12\x15\x1a\x13ServerCheckResponse");
    let body = payload.body.expect("a body");
    assert_eq!(body.type_url, "");
    let text = String::from_utf8(body.value).expect("text");
    let json: Value = serde_json::from_str(&text).expect("JSON");
    let id = json["connectionId"].as_str().expect("an id").to_owned();
    assert_eq!(
        text,
        format!(
            r#"{{"resultCode":200,"errorCode":0,"connectionId":"{id}","supportAbilityNegotiation":true,"success":true}}"#
        )
    );
    let (time, address) = id.split_once('_').expect("time and address");
    assert!(muster_tests::wait::now_ms().abs_diff(time.parse().expect("ms")) < 60_000, "{id}");
    assert_eq!(address, format!("127.0.0.1_{}", client.local.port()));
}

#[test]
fn n204_headers_and_address_of_the_metadata_are_read_from_their_fields() {
    let (client, s) = (client(), name("orders"));
    let body = service_body(&s, r#","subscribe":true,"clusters":"""#);
    let mut request = vec![0x12, 59, 0x1a, 23];
    request.extend_from_slice(b"SubscribeServiceRequest");
    request.extend_from_slice(b"\x3a\x15\x0a\x03app\x12\x0efrom-a-header!\x42\x091.2.3.4.5");
    request[1] = u8::try_from(request.len() - 2).expect("short");
    let mut inner = vec![0x12];
    prost::encoding::encode_varint(body.len() as u64, &mut inner);
    inner.extend_from_slice(body.as_bytes());
    request.push(0x1a);
    prost::encoding::encode_varint(inner.len() as u64, &mut request);
    request.extend_from_slice(&inner);
    client.call_raw(UNARY, &request).expect("a response");
    let list =
        node().get(format!("/nacos/v3/admin/ns/client/service/subscriber/list?serviceName={s}")).data();
    assert_eq!(list[0]["appName"], "from-a-header!", "{list}");
}

#[test]
fn n208_one_transport_has_one_id() {
    let (one, other) = (connect(), connect());
    assert_eq!(id(&one), id(&one));
    assert_ne!(id(&one), id(&other));
}

#[test]
fn n209_n221_before_the_setup_requests_are_refused_with_301() {
    let client = connect();
    for (kind, body) in [
        ("InstanceRequest", instance_body("registerInstance", "orders", "127.0.0.1", "")),
        ("HealthCheckRequest", HEALTH.into()),
        ("ServiceQueryRequest", "{".into()),
    ] {
        let response = client.call(kind, &body);
        assert_eq!(response.kind, "ErrorResponse");
        assert_eq!(
            response.text,
            r#"{"resultCode":500,"errorCode":301,"message":"Connection is unregistered.","success":false}"#
        );
    }
}

#[test]
fn n210_n211_unknown_type_returns_302_before_and_after_setup() {
    let (before, after) = (connect(), client());
    for kind in ["NoSuchRequest", "LockOperationRequest", ""] {
        for client in [&before, &after] {
            let response = client.call(kind, "{}");
            assert_eq!(response.kind, "ErrorResponse");
            assert_eq!(
                response.text,
                r#"{"resultCode":500,"errorCode":302,"message":"RequestHandler Not Found","success":false}"#
            );
        }
    }
}

#[test]
fn n212_member_only_requests_are_forbidden() {
    let (before, after) = (connect(), client());
    for kind in ["DistroDataRequest", "MemberReportRequest", "ServerLoaderInfoRequest", "ServerReloadRequest"]
    {
        for client in [&before, &after] {
            let text = client.call(kind, "{}").fails("ErrorResponse", 500, 502).to_owned();
            assert_eq!(text, format!(" invoke {kind} from sdk is forbidden"));
        }
    }
}

#[test]
fn n213_undecodable_json_returns_502() {
    let client = client();
    for body in ["{", "7", "[]", r#"{"serviceName":[],"groupKeyPattern":[]}"#, ""] {
        for kind in ["InstanceRequest", "ServiceQueryRequest", "NamingFuzzyWatchRequest"] {
            let response = client.call(kind, body);
            assert_eq!(response.json["errorCode"], 502, "{kind} {body}: {response:?}");
            response.fails("ErrorResponse", 500, 502);
        }
    }
    client.call("HealthCheckRequest", HEALTH).ok("HealthCheckResponse");
}

#[test]
fn n215_n217_a_setup_with_an_ability_table_is_acknowledged_with_ours() {
    for setup in [JAVA_SETUP, &JAVA_SETUP.replace(r#"{"fuzzyWatch":true,"lock":true,"mcp":true}"#, "{}")] {
        let client = connect().set_up(setup);
        let ack = client.wait_for(SHORT_TIMEOUT, |message| message.kind == "SetupAckRequest");
        assert_eq!(
            ack.text,
            r#"{"headers":{},"abilityTable":{"supportPersistentInstanceByGrpc":true,"fuzzyWatch":true,"lock":false,"mcp":false,"agent":false},"module":"internal"}"#
        );
    }
}

#[test]
fn n216_n218_without_an_ability_table_nothing_is_sent_and_a_second_setup_changes_nothing() {
    let null = JAVA_SETUP.replace(r#"{"fuzzyWatch":true,"lock":true,"mcp":true}"#, "null");
    let clients = [client(), connect().set_up(&null), client()];
    clients[2].send_on_stream("ConnectionSetupRequest", JAVA_SETUP);
    let id = id(&clients[2]);
    never(secs(1.5), || {
        let sent: Vec<_> = clients.iter().flat_map(Grpc::received).collect();
        ensure(sent.is_empty(), || format!("{sent:?}"))
    });
    let meta_info = connections(node())[&id]["metaInfo"].clone();
    assert_eq!(
        (&meta_info["version"], &meta_info["appName"]),
        (&json!("Nacos-Go-Client:v2.3.5"), &json!("orders-app"))
    );
}

#[test]
fn n219_a_connection_of_another_module_has_no_naming_client() {
    let client = connect().set_up(&SETUP.replace(r#""module":"naming""#, r#""module":"config""#));
    let register = instance_body("registerInstance", "orders", "127.0.0.1", "");
    let subscribe = service_body("orders", r#","subscribe":true,"clusters":"""#);
    for (kind, body) in [("InstanceRequest", register), ("SubscribeServiceRequest", subscribe)] {
        let text = client.call(kind, &body).fails("ErrorResponse", -401, -401).to_owned();
        assert!(text.starts_with("errCode: -401, errMsg: Client ["), "{text}");
    }
}

#[test]
fn n220_health_check_succeeds() {
    let response = client().call("HealthCheckRequest", HEALTH);
    assert_eq!((response.kind.as_str(), response.text.as_str()), ("HealthCheckResponse", HEALTHY));
}

#[test]
fn request_immediately_after_setup_succeeds() {
    for _ in 0..20 {
        let (client, s) = (connect(), name("orders"));
        client.open();
        client.send_on_stream("ConnectionSetupRequest", SETUP);
        // The stream exists before the setup is read; the request waits for the setup.
        eventually(SHORT_TIMEOUT, || {
            let response =
                client.call("InstanceRequest", &instance_body("registerInstance", &s, &addr(), ""));
            ensure(response.kind == "InstanceResponse", || format!("{response:?}"))
        });
    }
}

#[test]
fn n225_disconnect_removes_instances_immediately_and_pushes() {
    let (provider, watcher) = (client(), client());
    let (s, ip) = (name("orders"), addr());
    grpc_register(&provider, &s, &ip);
    assert_eq!(grpc_subscribe(&watcher, &s), [format!("{ip}:8080=true")]);
    watcher.wait_push(SHORT_TIMEOUT, &s, &[&format!("{ip}:8080=true")]);
    drop(provider);
    eventually(SHORT_TIMEOUT, || ensure(listed_hosts(node(), &s).is_empty(), || "still there".into()));
    watcher.wait_push(SHORT_TIMEOUT, &s, &[]);
}

#[test]
fn n226_pings_do_not_end_a_connection() {
    let (early, client) = (connect(), client());
    for _ in 0..50 {
        early.ping().expect("answered before the setup");
        client.ping().expect("answered without a call in flight");
    }
    client.call("HealthCheckRequest", HEALTH).ok("HealthCheckResponse");
    assert!(!early.is_closed());
}

#[test]
fn n227_success_flag_matches_the_result_code() {
    let client = client();
    client.call("HealthCheckRequest", HEALTH).ok("HealthCheckResponse");
    client.call("ServiceQueryRequest", &service_body("nobody", "")).ok("QueryServiceResponse");
    client.call("NoSuchRequest", "{}").fails("ErrorResponse", 500, 302);
    client.call("InstanceRequest", &instance_body("x", "orders", "127.0.0.1", "")).fails(
        "ErrorResponse",
        400,
        400,
    );
}

#[test]
fn n229_unsolicited_responses_are_ignored() {
    let client = client();
    for (kind, body) in [
        (
            "NotifySubscriberResponse",
            r#"{"resultCode":200,"errorCode":0,"requestId":"987654","success":true}"#,
        ),
        ("NotifySubscriberResponse", r#"{"resultCode":500,"requestId":"x"}"#),
        ("NotifySubscriberResponse", "{"),
        ("PushAckRequest", r#"{"headers":{},"requestId":"1","success":true,"module":"internal"}"#),
        ("NoSuchThing", "{}"),
        ("ConnectionSetupRequest", "{"),
    ] {
        client.send_on_stream(kind, body);
    }
    client.call("HealthCheckRequest", HEALTH).ok("HealthCheckResponse");
    assert!(!client.is_stream_closed());
}

#[test]
fn n230_connect_reset_redirects_a_client() {
    let node = Node::start();
    let [one, two, three] = [(); 3].map(|()| Grpc::connect(node.grpc()).set_up(SETUP));
    let connection_id = id(&one);
    let target = "&redirectAddress=10.0.0.2%3A8848";
    node.get(format!("/nacos/v2/core/loader/reloadClient?connectionId={connection_id}{target}"))
        .is(200, "success");
    let reset = one.wait_for(SHORT_TIMEOUT, |message| message.kind == "ConnectResetRequest");
    let request = reset.json["requestId"].as_str().expect("an id");
    assert_eq!(
        reset.json,
        json!({"headers": {}, "requestId": request, "serverIp": "10.0.0.2", "serverPort": "8848",
            "connectionId": connection_id, "module": "internal"})
    );
    assert!(two.received().is_empty() && three.received().is_empty());
    one.call("HealthCheckRequest", "{}").fails("ErrorResponse", 500, 500);
    assert_eq!(two.call("HealthCheckRequest", "{}").kind, "HealthCheckResponse");
    // v3 uses POST for changes and wraps the response in an envelope.
    node.post("/nacos/v3/admin/core/loader/reloadCurrent?count=2").data();
    let reset = three.wait_for(SHORT_TIMEOUT, |message| message.kind == "ConnectResetRequest");
    assert_eq!((&reset.json["serverIp"], &reset.json["serverPort"]), (&Value::Null, &Value::Null));
    node.get("/nacos/v2/core/loader/reloadClient?connectionId=nobody").has(404, "no connection nobody");
    node.get("/nacos/v2/core/loader/reloadCurrent?count=x").has(400, "count");
}

#[test]
fn invalid_redirect_address_is_refused_and_moves_no_client() {
    let node = Node::start();
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    for route in ["reloadCurrent?count=0".into(), format!("reloadClient?connectionId={}", id(&client))] {
        for address in ["127.0.0.2", "127.0.0.2:0", "127.0.0.2:99999", "http://a:8848", "a:8848,b:8848"] {
            let request = format!("core/loader/{route}&redirectAddress={address}");
            node.get(format!("/nacos/v2/{request}")).has(400, "redirectAddress");
            node.post(format!("/nacos/v3/admin/{request}")).has(400, "redirectAddress");
        }
    }
    assert_eq!(client.call("HealthCheckRequest", "{}").kind, "HealthCheckResponse");
}

#[test]
fn client_that_ignores_a_reset_is_closed() {
    let node = Node::start();
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    client.stop_replying();
    node.post(format!("/nacos/v3/admin/core/loader/reloadClient?connectionId={}", id(&client))).data();
    // Expected after 15 s. Any unresponsive client is closed after 25 s.
    eventually(secs(24.0), || ensure(client.is_closed(), || "still open".into()));
}

#[test]
fn loader_api_reports_connection_counts() {
    let node = Node::start();
    let _clients = [(); 2].map(|()| Grpc::connect(node.grpc()).set_up(SETUP));
    let v2 = node.get("/nacos/v2/core/loader/cluster").json();
    assert_eq!((&v2["total"], &v2["memberCount"], &v2["completed"]), (&json!(2), &json!(1), &json!(true)));
    assert_eq!(v2["detail"][0]["metric"]["sdkConCount"], "2", "{v2}");
    let v3 = node.get("/nacos/v3/admin/core/loader/cluster").data();
    assert_eq!(
        (&v3["detail"][0]["sdkConCount"], &v3["detail"][0]["conCount"]),
        (&json!(2), &json!(2)),
        "{v3}"
    );
    assert!(v3["threshold"].is_string() && v2["threshold"].is_number());
    assert_eq!(connections(&node).as_object().map(serde_json::Map::len), Some(2));
    node.get("/nacos/v2/core/loader/smartReloadCluster?loaderFactor=0.1").is(200, "Ok");
    node.post("/nacos/v3/admin/core/loader/smartReloadCluster").data();
}

#[test]
fn n231_fifteen_mebibytes_are_accepted_and_seventeen_refused() {
    let client = client();
    let padded =
        |mebibytes: usize| service_body("big", &format!(r#","pad":"{}""#, "x".repeat(mebibytes << 20)));
    client.call("ServiceQueryRequest", &padded(15)).ok("QueryServiceResponse");
    let refused = client.try_call("ServiceQueryRequest", &padded(17)).expect_err("too large");
    assert!(refused.status.is_some_and(|status| status != 0), "{refused:?}");
    client.call("HealthCheckRequest", HEALTH).ok("HealthCheckResponse");
}

#[test]
fn malformed_frames_are_rejected_without_closing_the_connection() {
    let client = client();
    let health = Payload::new("HealthCheckRequest", HEALTH).encode_to_vec();
    let whole = frame(&health);
    let mut compressed = whole.to_vec();
    compressed[0] = 1;
    let mut too_long = whole.to_vec();
    too_long[4] += 1;
    for bytes in [vec![], vec![0], compressed, too_long, frame(b"\xff\xff\xff").to_vec(), vec![9; 64]] {
        let refused = client.send_frame(UNARY, bytes.clone().into()).expect_err("malformed");
        assert!(refused.status.is_some_and(|status| status != 0), "{bytes:?}: {refused:?}");
    }
    let refused = client.call_raw("/Request/other", &health).expect_err("no such method");
    assert_eq!(refused.status, Some(12));
    client.call("HealthCheckRequest", HEALTH).ok("HealthCheckResponse");
}

#[test]
fn cluster_port_serves_only_server_checks() {
    let port = std::net::TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr()).expect("a port");
    let _node = Node::with(Config::new().text("grpc", "cluster-bind", &port.to_string()));
    let member = Grpc::connect(port);
    assert!(!id(&member).is_empty());
    member.call("InstanceRequest", "{}").fails("ErrorResponse", 500, 301);
    // There is no handler until members can authenticate.
    member.call("DistroDataRequest", "{}").fails("ErrorResponse", 500, 302);
    member.open();
    member.send_on_stream(
        "ConnectionSetupRequest",
        &SETUP.replace(r#""source":"sdk""#, r#""source":"cluster""#),
    );
    eventually(secs(10.0), || ensure(member.is_closed(), || "the setup was accepted".into()));
}
