//! Request ids and the access log.

use crate::common::SHORT_TIMEOUT;
use muster_tests::grpc::{self, Payload};
use muster_tests::login::{UserSession, admin_password, start_with_auth};
use muster_tests::secrets::MARKER;
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, Reply, Request, eventually};
use prost::Message;
use serde_json::{Value, json};
use std::io::Write;
use std::sync::OnceLock;

const ACCESS_LOG: &str = "muster::access_log";
const CONFIG: &str = "/nacos/v1/cs/configs?dataId=a&group=G";

/// Returns a node that logs nothing but warnings and the access log.
fn node() -> &'static Node {
    static NODE: OnceLock<Node> = OnceLock::new();
    NODE.get_or_init(|| {
        start_with_auth(Config::new().text("log", "format", "json").env("MUSTER_LOG__ACCESS", "true"))
    })
}

fn id_of(reply: &Reply) -> &str {
    reply.header("x-request-id").expect("an id")
}

/// Waits for a line of the access log that has these fields. `null` stands for an absent one.
#[track_caller]
fn assert_logged(fields: &Value) {
    let has_fields = |line: Value| {
        let mut fields = fields.as_object().expect("an object").iter();
        line["target"] == ACCESS_LOG
            && line["duration_ms"].is_number()
            && fields.all(|(name, value)| line[name] == *value)
    };
    let log = eventually(SHORT_TIMEOUT, || {
        let log = node().log();
        let is_found = log.lines().filter_map(|line| serde_json::from_str(line).ok()).any(&has_fields);
        if is_found { Ok(log) } else { Err(format!("no {fields} in {log}")) }
    });
    assert!(!log.contains(MARKER), "{log}");
}

#[test]
fn http_requests_are_logged_without_their_parameters() {
    let admin = UserSession::admin(node());
    let publish = Request::new("POST", format!("{CONFIG}&accessToken={}", admin.token))
        .header("X-Forwarded-For", "127.0.0.9")
        .form(format!("content={MARKER}"));
    let published = node().send(&publish);
    assert_logged(&json!({
        "id": id_of(&published), "route": "POST /v1/cs/configs", "client": "127.0.0.9", "user": "nacos", "status": 200
    }));
    let guest = admin.create_user("guest", &[]);
    let password = admin_password();
    for (reply, route, user, status) in [
        (
            node().get(format!("{CONFIG}x&username=nacos&password={password}")),
            "GET /v1/cs/configs",
            json!("nacos"),
            404,
        ),
        (
            node().get(format!("{CONFIG}&username=nobody&password={MARKER}")),
            "GET /v1/cs/configs",
            Value::Null,
            403,
        ),
        (
            guest.send("GET", "/nacos/v3/admin/muster/audit"),
            "GET /v3/admin/muster/audit",
            json!("guest"),
            403,
        ),
        (
            node().get(format!("/nacos/v1/cs/configs&accessToken={}", admin.token)),
            "unmatched",
            Value::Null,
            501,
        ),
    ] {
        assert_logged(
            &json!({"id": id_of(&reply), "route": route, "client": "127.0.0.1", "user": user, "status": status}),
        );
    }
    assert!(!node().log().contains(&admin.token));
}

#[test]
fn a_callers_id_is_kept_only_if_it_is_short_and_plain() {
    let send = |id: &str| node().send(&Request::new("GET", CONFIG).header("X-Request-Id", id));
    for id in ["12345", "f81d4fae-7dec-11d0-a765-00a0c91e6bf6"] {
        assert_eq!(id_of(&send(id)), id);
        assert_logged(&json!({"id": id}));
    }
    for id in ["", "a\" user=\"forged", "a".repeat(65).as_str()] {
        let reply = send(id);
        assert_eq!(id_of(&reply).len(), 16);
        assert_logged(&json!({"id": id_of(&reply)}));
    }
    assert!(!node().log().contains("forged"));
}

#[test]
fn a_request_that_its_client_abandons_is_logged() {
    let mut socket = std::net::TcpStream::connect(node().addr).expect("the node listens");
    let (token, body) = (UserSession::admin(node()).token, "Listening-Configs=none%02G%02%01");
    let request = format!(
        "POST /nacos/v1/cs/configs/listener?accessToken={token} HTTP/1.1\r\nHost: a\r\nX-Request-Id: abandoned\r\n\
         Long-Pulling-Timeout: 60000\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    socket.write_all(request.as_bytes()).expect("sent");
    drop(socket);
    assert_logged(&json!({"id": "abandoned", "route": "POST /v1/cs/configs/listener", "status": 499}));
}

/// Makes a unary call on a new connection, and returns the id in the response.
fn grpc_id(message: &[u8], id: &str) -> String {
    let request = http::Request::post("http://localhost/Request/request").header("x-request-id", id);
    let address = node().grpc();
    grpc::wait(async {
        let socket = tokio::net::TcpStream::connect(address).await.expect("the node listens");
        let (mut sender, connection) = h2::client::handshake(socket).await.expect("HTTP/2");
        grpc::runtime().spawn(connection);
        let (response, mut body) =
            sender.send_request(request.body(()).expect("a request"), false).expect("sent");
        body.send_data(grpc::frame(message), true).expect("sent");
        response.await.expect("a response").headers()["x-request-id"].to_str().expect("text").to_owned()
    })
}

#[test]
fn grpc_requests_are_logged_without_their_bodies() {
    let check = Payload::new("ServerCheckRequest", "{}").encode_to_vec();
    assert_eq!(grpc_id(&check, "from-proxy"), "from-proxy");
    assert_logged(
        &json!({"id": "from-proxy", "route": "ServerCheckRequest", "client": "127.0.0.1", "status": 200}),
    );
    for (message, status) in [(Payload::new(MARKER, "{}").encode_to_vec(), 302), (vec![0xff; 2], 400)] {
        assert_logged(&json!({"id": grpc_id(&message, ""), "route": "unmatched", "status": status}));
    }

    let token = UserSession::admin(node()).token;
    let client = Grpc::connect(node().grpc()).set_up(grpc::SETUP);
    let body = json!({"dataId": "grpc", "group": "G", "tenant": "", "content": MARKER}).to_string();
    client.call_with_token(&token, "ConfigPublishRequest", &body).ok("ConfigPublishResponse");
    client.call("ConfigPublishRequest", &body).fails("ConfigPublishResponse", 500, 403);
    assert_logged(&json!({"route": "ConfigPublishRequest", "user": "nacos", "status": 200}));
    assert_logged(&json!({"route": "ConfigPublishRequest", "user": null, "status": 403}));
    assert!(!node().log().contains(&token));
}

#[test]
fn refusals_are_logged_without_the_access_log_which_sighup_switches_on() {
    let config = Config::new().env("MUSTER_LOG", "info,muster::http=debug,muster::grpc=debug");
    let mut node = Node::with(config.clone());
    let has_line = |node: &Node, parts: &[&str]| {
        ensure(node.log().lines().any(|line| parts.iter().all(|part| line.contains(part))), || node.log())
    };
    let refused = node.post("/nacos/v1/ns/instance");
    Grpc::connect(node.grpc()).call("HealthCheckRequest", "{}").fails("ErrorResponse", 500, 301);
    for detail in [id_of(&refused), "code=301"] {
        eventually(SHORT_TIMEOUT, || has_line(&node, &["refused id=", "client=127.0.0.1", detail]));
    }
    let log = node.log();
    assert!(!log.contains(ACCESS_LOG), "{log}");
    assert!(!log.lines().any(|line| line.contains("INFO") && line.contains("openraft")), "{log}");

    node.write_settings(config.set("log", "access", "true"));
    node.signal("HUP");
    eventually(SHORT_TIMEOUT, || {
        node.get(CONFIG);
        has_line(&node, &[ACCESS_LOG, "route=\"GET /v1/cs/configs\"", "status=404"])
    });
}
