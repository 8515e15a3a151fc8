//! Details of HTTP that scripts and probes rely on. Source: RFC 9110, RFC 9112.

use crate::common::node;
use muster_tests::{Config, Node, name};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

/// Sends `request`, closes the sending side, and returns what arrives until the node closes the connection.
fn send_and_half_close(node: &Node, request: &str) -> String {
    let mut stream = TcpStream::connect(node.addr).expect("the node listens");
    stream.set_read_timeout(Some(Duration::from_secs(25))).expect("a timeout");
    stream.write_all(request.as_bytes()).and_then(|()| stream.shutdown(Shutdown::Write)).expect("sent");
    let mut response = Vec::new();
    stream.read_to_end(&mut response).expect("the node closes the connection");
    String::from_utf8_lossy(&response).into_owned()
}

fn post_request(path: &str, headers: &str, form: &str) -> String {
    let kind = "Content-Type: application/x-www-form-urlencoded";
    format!(
        "POST {path} HTTP/1.1\r\nHost: node\r\n{headers}{kind}\r\nContent-Length: {}\r\n\r\n{form}",
        form.len()
    )
}

#[test]
fn a_client_that_closes_its_sending_side_gets_its_response() {
    let id = name("app");
    let publish = post_request("/nacos/v1/cs/configs", "", &format!("dataId={id}&group=G&content=a"));
    let response = send_and_half_close(node(), &publish);
    assert!(response.starts_with("HTTP/1.1 200") && response.ends_with("true"), "{response}");
    node().get(format!("/nacos/v1/cs/configs?dataId={id}&group=G")).is(200, "a");
    let export = send_and_half_close(
        node(),
        &format!("GET /nacos/v1/cs/configs?exportV2=true&dataId={id}&group=G HTTP/1.1\r\n\r\n"),
    );
    assert!(export.starts_with("HTTP/1.1 200"), "{export}");
}

#[test]
fn closing_ends_a_long_poll_and_an_incomplete_request() {
    let listen = format!("Listening-Configs={}%02G%02%01", name("absent"));
    let poll = post_request("/nacos/v1/cs/configs/listener", "Long-Pulling-Timeout: 60000\r\n", &listen);
    assert_eq!(send_and_half_close(node(), &poll), "");
    let id = name("app");
    let publish = post_request("/nacos/v1/cs/configs", "", &format!("dataId={id}&group=G&content=abc"));
    assert!(!send_and_half_close(node(), &publish[..publish.len() - 1]).starts_with("HTTP/1.1 200"));
    assert_eq!(node().get(format!("/nacos/v1/cs/configs?dataId={id}&group=G")).status, 404);
}

#[test]
fn a_method_that_is_not_allowed_gets_the_allowed_ones() {
    let refused = node().patch("/nacos/v2/cs/config");
    assert_eq!((refused.status, refused.header("allow")), (405, Some("GET, HEAD, POST, DELETE")));
}

#[test]
fn the_size_of_headers_is_bounded() {
    for (kib, status) in [(100, "HTTP/1.1 200"), (300, "HTTP/1.1 431")] {
        let request =
            format!("GET /nacos/actuator/health HTTP/1.1\r\napp: {}\r\n\r\n", "x".repeat(kib << 10));
        let mut stream = TcpStream::connect(node().addr).expect("the node listens");
        stream.set_read_timeout(Some(Duration::from_secs(30))).expect("a timeout");
        // The node may close the connection before all of it is sent.
        let _ = stream.write_all(request.as_bytes());
        let mut status_line = [0; 12];
        stream.read_exact(&mut status_line).expect("a response");
        assert_eq!(String::from_utf8_lossy(&status_line), status);
    }
}

#[test]
fn the_consoles_probes_and_state_need_no_login() {
    let node = muster_tests::login::start_with_auth(Config::new());
    for path in [
        "v2/console/health/liveness",
        "v2/console/health/readiness",
        "v3/console/health/liveness",
        "v3/console/health/readiness",
    ] {
        node.get(format!("/nacos/{path}")).is(200, r#"{"code":0,"message":"success","data":"ok"}"#);
    }
    for probe in ["liveness", "readiness"] {
        node.get(format!("/v3/console/health/{probe}"))
            .is(200, r#"{"code":0,"message":"success","data":"ok"}"#);
    }
    let state = node.get("/nacos/v3/console/server/state").json();
    assert!(state["version"].is_string() && state["auth_enabled"] == "true", "{state}");
}

#[test]
fn route_without_the_context_path_gets_404_with_its_full_path() {
    let node = crate::common::node();
    node.post("/v3/auth/user/login").has(404, "use /nacos/v3/auth/user/login");
    node.get("/v3/console/cs/config?dataId=a&groupName=G").has(404, "use /nacos/v3/console/cs/config");
    node.get("/v1/ns/instance/list?serviceName=a").has(404, "use /nacos/v1/ns/instance/list");
    for path in ["/v3/console/ns/service/list", "/nacos/v3/console/ns/service/list"] {
        node.get(path).has(501, "Muster has /v3/admin/ns/ instead");
    }
}

#[test]
fn longest_url_is_served_and_a_longer_one_gets_414() {
    let status = |bytes: usize| {
        let start = "/nacos/v1/console/health/liveness?padding=";
        crate::common::node().get(format!("{start}{}", "x".repeat(bytes - start.len()))).status
    };
    assert_eq!([status(65_534), status(65_535)], [200, 414]);
}
