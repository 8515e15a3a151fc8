//! Browser sessions: the cookie, logging out, forged requests, and machine-readable denials.

use crate::common::secs;
use muster_tests::login::{UserSession, admin_password, start_with_auth};
use muster_tests::secrets::MARKER;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, Reply, Request, encode, eventually};
use serde_json::json;

const SESSION: &str = "/nacos/v3/auth/session";
const PUBLISH: &str = "/nacos/v3/admin/cs/config?dataId=a&groupName=G&content=x";

fn login_request(user: &str, password: &str) -> Request {
    Request::new("POST", SESSION).form(format!("username={user}&password={}", encode(password)))
}

/// Logs in, and returns the cookie as a browser sends it.
fn log_in(node: &Node, user: &str, password: &str) -> String {
    let reply = node.send(&login_request(user, password));
    assert_eq!(reply.data()["user"], user);
    let (cookie, attributes) =
        reply.header("set-cookie").and_then(|value| value.split_once("; ")).expect("a cookie");
    assert_eq!(attributes, "Path=/nacos; Max-Age=18000; HttpOnly; SameSite=Strict");
    assert!(
        !reply.body.contains(cookie.trim_start_matches("muster_session=")),
        "scripts must not see the token"
    );
    cookie.to_owned()
}

fn from_console(method: &str, target: &str, cookie: &str) -> Request {
    Request::new(method, target).header("Cookie", cookie).header("X-Muster-Console", "1")
}

#[track_caller]
fn assert_denied(reply: &Reply, reason: &str) {
    assert_eq!((reply.status, &reply.value()["reason"]), (403, &json!(reason)), "{}", reply.body);
}

#[test]
fn a_session_lasts_until_its_logout_even_across_a_restart() {
    let mut node = start_with_auth(Config::new());
    let anonymous = node.get(SESSION).data();
    assert_eq!(
        [&anonymous["authEnabled"], &anonymous["setupRequired"], &anonymous["user"]],
        [&json!(true), &json!(false), &json!(null)]
    );
    assert_eq!(anonymous["access"]["configs"], json!({"read": "none", "write": "none"}));
    assert_denied(&node.send(&login_request("nacos", "wrong")), "unauthenticated");

    let [ended, other] = [(); 2].map(|()| log_in(&node, "nacos", &admin_password()));
    // The parameters of a new user are not the caller's credentials.
    let create = from_console("POST", "/nacos/v3/auth/user", &ended);
    node.send(&create.form(format!("username=dana&password={MARKER}-dana"))).data();
    let mut stream = muster_tests::sse::EventStream::open(&node, &[("Cookie", &ended)]);
    stream.wait_for("ready");
    let logout = node.send(&from_console("DELETE", SESSION, &ended));
    assert_eq!(logout.data(), json!({"revoked": true}));
    stream.wait_for_end();
    assert!(logout.header("set-cookie").unwrap().starts_with("muster_session=; Path=/nacos; Max-Age=0"));
    for is_restarted in [false, true] {
        if is_restarted {
            node.stop();
            node.start_again();
        }
        assert_denied(&node.send(&from_console("POST", PUBLISH, &ended)), "expired");
        assert_eq!(node.send(&from_console("GET", SESSION, &ended)).data()["user"], json!(null));
        let keys = node.send(&from_console("GET", "/nacos/v3/admin/muster/access/keys", &other));
        assert_eq!(keys.data(), json!([]));
    }
}

#[test]
fn the_cookie_authorizes_no_change_that_a_foreign_page_can_send() {
    let node = start_with_auth(Config::new());
    let cookie = log_in(&node, "nacos", &admin_password());
    assert_denied(&node.send(&Request::new("POST", PUBLISH).header("Cookie", &cookie)), "missing-header");
    assert_denied(&node.send(&Request::new("DELETE", SESSION).header("Cookie", &cookie)), "missing-header");
    for (name, value) in
        [("Origin", "http://127.0.0.1:1"), ("Origin", "null"), ("Sec-Fetch-Site", "same-site")]
    {
        assert_denied(
            &node.send(&from_console("POST", PUBLISH, &cookie).header(name, value)),
            "foreign-origin",
        );
        assert_denied(
            &node.send(&login_request("nacos", &admin_password()).header(name, value)),
            "foreign-origin",
        );
        let read = from_console("GET", "/nacos/v3/admin/muster/configs", &cookie).header(name, value);
        assert_denied(&node.send(&read), "unauthenticated");
    }
    assert_eq!(
        node.send(&from_console("GET", "/nacos/v2/core/loader/reloadCurrent?count=9", &cookie)).status,
        403
    );
    node.send(&from_console("POST", PUBLISH, &cookie).header("Sec-Fetch-Site", "same-origin")).data();

    let behind_tls = login_request("nacos", &admin_password()).header("Origin", "https://console.test");
    let reply = node.send(&behind_tls.header("X-Forwarded-Host", "console.test"));
    assert!(reply.header("set-cookie").unwrap().ends_with("; Secure"));
}

#[test]
fn an_open_node_reports_what_needs_no_login_and_refuses_foreign_pages() {
    let node = Node::start();
    let local = node.get(SESSION).data();
    assert_eq!(
        [&local["authEnabled"], &local["setupRequired"], &local["administrator"]],
        [false, true, true]
    );
    let remote = node.send(&Request::new("GET", SESSION).header("X-Forwarded-For", "127.9.9.9")).data();
    assert_eq!([&remote["access"]["configs"]["write"], &remote["access"]["users"]["read"]], ["all", "none"]);
    assert_denied(
        &node.send(&Request::new("POST", PUBLISH).header("Origin", "http://page.test")),
        "foreign-origin",
    );
    assert_eq!(node.get("/nacos/v3/admin/muster/configs").data()["total"], 0);
}

#[test]
fn a_setting_admits_foreign_pages_but_not_their_cookies() {
    let foreign = |request: Request| request.header("Origin", "http://page.test");
    let config = || Config::new().set("http", "allow-foreign-origins", "true");
    assert_eq!(Node::with(config()).send(&foreign(Request::new("POST", PUBLISH))).status, 200);

    let node = start_with_auth(config());
    let cookie = log_in(&node, "nacos", &admin_password());
    assert_denied(&node.send(&foreign(from_console("POST", PUBLISH, &cookie))), "unauthenticated");
}

#[test]
fn a_session_lists_its_permissions_and_a_denial_names_the_missing_one() {
    let node = start_with_auth(Config::new());
    UserSession::admin(&node).create_user("sam", &[("dev:*:*", "rw")]);
    let cookie = log_in(&node, "sam", &format!("{MARKER}-sam"));
    let session = node.send(&from_console("GET", SESSION, &cookie)).data();
    assert_eq!(session["permissions"], json!([{"resource": "dev:*:*", "action": "rw"}]));
    assert_eq!(
        [&session["access"]["configs"]["write"], &session["access"]["audit"]["read"]],
        ["some", "none"]
    );
    for (method, target, action, resource) in [
        ("POST", PUBLISH, "write", "public:G:config/a"),
        ("GET", "/nacos/v3/admin/muster/audit", "read", "audit/*"),
    ] {
        let reply = node.send(&from_console(method, target, &cookie));
        assert_denied(&reply, "forbidden");
        assert_eq!(reply.value()["permission"], json!({"action": action, "resource": resource}));
    }
}

#[test]
fn the_console_gets_a_cookie_of_its_cluster_and_path_and_is_not_served_anonymously() {
    let node = start_with_auth(Config::new());
    let set_cookie = |path: &str| {
        let reply = node.send(&login_request("nacos", &admin_password()).header("X-Muster-Path", path));
        reply.header("set-cookie").unwrap().to_owned()
    };
    assert!(set_cookie("/a; Domain=b").contains("; Path=/nacos; Max-Age="));
    let line = set_cookie("/tools/muster/");
    let (cookie, attributes) = line.split_once("; ").unwrap();
    assert!(cookie.starts_with("muster_session_") && attributes.starts_with("Path=/tools/muster; "));
    let among_others = format!("muster_session=x; muster_session_0=y; {cookie}");
    assert_eq!(node.send(&from_console("GET", SESSION, &among_others)).data()["user"], "nacos");

    let open = Node::start();
    let publish = || from_console("POST", PUBLISH, cookie);
    assert_denied(&open.send(&publish().header("X-Muster-Signed-In", "1")), "expired");
    open.send(&publish()).data();
}

#[test]
fn large_lists_are_compressed_only_for_the_console() {
    let node = Node::start();
    let metadata = encode(r#"{"preserved.ip.delete.timeout":"600000"}"#);
    for port in 1..=2_001 {
        node.post(format!(
            "/nacos/v1/ns/instance?serviceName=big&ip=127.9.0.1&port={port}&metadata={metadata}"
        ))
        .ok();
    }
    let request = || {
        Request::new("GET", "/nacos/v3/admin/muster/services/detail?serviceName=big")
            .header("Accept-Encoding", "gzip, br")
    };
    let count = |detail: &serde_json::Value| detail["instances"].as_array().unwrap().len();
    eventually(secs(60.0), || ensure(count(&node.send(&request()).data()) == 2_001, || "incomplete".into()));
    let reply = node.send(&request().header("X-Muster-Console", "1"));
    assert_eq!(reply.header("content-encoding"), Some("gzip"));
    let body: serde_json::Value =
        serde_json::from_reader(flate2::read::GzDecoder::new(&reply.file[..])).unwrap();
    assert_eq!(count(&body["data"]), 2_001);
}
