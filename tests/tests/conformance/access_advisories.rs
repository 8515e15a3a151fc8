//! Regression tests for known Nacos vulnerabilities. Source: the Nacos security advisories.

use muster_tests::login::{UserSession, admin_password, log_in, start_with_auth};
use muster_tests::node::binary;
use muster_tests::secrets::MARKER;
use muster_tests::{Config, Node, Request, encode};
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

fn node() -> &'static Node {
    static NODE: OnceLock<Node> = OnceLock::new();
    NODE.get_or_init(|| start_with_auth(Config::new()))
}

const USERS: &str = "/nacos/v1/auth/users?search=accurate&pageNo=1&pageSize=9";

#[test]
fn cve_2021_29441_a020_user_agent_does_not_bypass_auth() {
    for agent in ["Nacos-Server", "Nacos-Server:v3.1.0", "Nacos-server"] {
        assert_eq!(node().send(&Request::new("GET", USERS).agent(agent)).status, 403, "{agent}");
    }
}

#[test]
fn issue_4701_trailing_slash_does_not_bypass_auth() {
    assert_eq!(node().get("/nacos/v1/auth/users/?search=accurate").status, 403);
}

#[test]
fn cve_2020_19676_every_api_checks_permissions() {
    for path in [
        "/nacos/v1/cs/configs?search=blur&dataId=&group=&pageNo=1&pageSize=9",
        "/nacos/v1/console/namespaces",
    ] {
        assert_eq!(node().get(path).status, 403, "{path}");
    }
}

/// Nacos deserialized arbitrary Java objects on the port used by members and clients.
#[test]
fn cnvd_2023_45001_java_objects_are_not_deserialized() {
    for port in [node().port(), node().grpc().port()] {
        for object in
            [&b"\xac\xed\x00\x05sr\x00\x11java.util.HashMap"[..], b"C0\x1bjavax.naming.ldap.Rdn$RdnEntry"]
        {
            let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
            stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
            stream.write_all(&[object, b"\r\n\r\n"].concat()).unwrap();
            let mut response = Vec::new();
            // The node may close with or without a response, or reset the connection.
            if let Err(error) = stream.read_to_end(&mut response) {
                assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{port}");
            }
            assert!(!response.starts_with(b"HTTP/1.1 2"), "{response:?}");
        }
    }
    assert_eq!(log_in(node(), "nacos", &admin_password()).status, 200);
}

#[test]
fn open_by_default_new_node_allows_only_local_administration() {
    let fresh = Node::start();
    let request = Request::new("GET", USERS);
    assert_eq!(fresh.send(&request).status, 200);
    assert_eq!(fresh.send(&request.header("X-Forwarded-For", "192.0.2.7")).status, 403);
}

#[test]
fn new_node_with_logins_shows_a_local_caller_only_its_status() {
    let fresh = Node::with(Config::new().text("access", "clients", "login"));
    for path in [USERS, "/nacos/v3/admin/muster/audit", "/nacos/v3/admin/muster/backup"] {
        let reply = fresh.get(path);
        assert!(reply.status == 403 && reply.body.contains("no administrator yet"), "{path}: {}", reply.body);
    }
    assert_eq!(fresh.get("/nacos/v1/core/cluster/nodes").status, 200);
}

#[test]
fn every_item_of_a_batch_is_authorized() {
    let admin = UserSession::admin(node());
    let target = |tenant: &str| format!("/nacos/v1/cs/configs?dataId=batch&group=G&tenant={tenant}");
    let ids = ["dev", "prod"].map(|tenant| {
        admin.send("POST", &format!("{}&content=x", target(tenant))).is(200, "true");
        admin.send("GET", &format!("{}&show=all", target(tenant))).json()["id"].as_str().unwrap().to_owned()
    });
    let writer = admin.create_user("batcher", &[("dev:*:*", "rw")]);
    let removed = writer.send("DELETE", &format!("/nacos/v1/cs/configs?delType=ids&ids={}", ids.join(",")));
    assert_eq!(removed.status, 403);
    for tenant in ["dev", "prod"] {
        admin.send("GET", &target(tenant)).is(200, "x");
    }
}

#[test]
fn cve_2024_38816_no_file_is_served() {
    for path in [
        "/nacos/../../../../etc/passwd",
        "/nacos/%2e%2e/%2e%2e/etc/passwd",
        "/nacos/static/..%2f..%2fetc/passwd",
    ] {
        let reply = UserSession::admin(node()).send("GET", path);
        assert!(reply.status == 404 && !reply.body.contains("root:"), "{path}: {}", reply.status);
    }
}

#[test]
fn cve_2021_29442_cnvd_2020_67618_qvd_2024_26473_no_sql_is_executed() {
    for path in ["/nacos/v1/cs/ops/derby?sql=select%20*%20from%20users", "/nacos/v1/cs/ops/data/removal"] {
        let reply = UserSession::admin(node()).send("GET", path);
        assert!(matches!(reply.status, 404 | 501), "{path}: {}", reply.status);
    }
}

/// A forged response that claims administrator status grants nothing.
#[test]
fn cve_2021_43116_qvd_2023_6271_token_signed_with_sample_secret_is_rejected() {
    // Token for user nacos, valid until 2100, signed with the default secret of Nacos before 2.2.0.
    let token = "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJuYWNvcyIsImV4cCI6NDEwMjQ0NDgwMH0.Ne9QT0coKw7Buxszf22cTOD-AGvJ1fRhyZT2hYdEojY";
    let reply = node().get(format!("{USERS}&accessToken={token}"));
    assert_eq!((reply.status, &reply.value()["message"]), (403, &"Invalid signature".into()));
}

#[test]
fn default_server_identity_header_does_not_bypass_auth() {
    for (name, value) in [("serverIdentity", "security"), ("identity", "true")] {
        assert_eq!(node().send(&Request::new("GET", USERS).header(name, value)).status, 403);
    }
}

#[test]
fn default_account_does_not_exist() {
    let fresh = Node::with(Config::new().text("access", "clients", "login"));
    for (name, password) in [("nacos", "nacos"), ("admin", "admin"), ("nacos", "")] {
        assert_eq!(log_in(&fresh, name, password).status, 403, "{name}");
    }
}

#[test]
fn cve_2021_44667_reflected_input_is_not_html() {
    let script = "<script>alert(1)</script>";
    let target = format!("{USERS}&pageNo={}", encode(script)).replace("pageNo=1&", "");
    let reply = UserSession::admin(node()).send("GET", &target);
    let kind = reply.header("content-type").unwrap_or_default();
    assert!(reply.status == 400 && (kind.starts_with("text/plain") || kind.starts_with("application/json")));
}

#[test]
fn first_administrator_race_is_prevented_by_bootstrap_token() {
    let fresh = Node::start();
    for path in ["/nacos/v1/auth/users/admin", "/nacos/v3/auth/user/admin"] {
        fresh.post(format!("{path}?password=whoever-comes-first")).has(403, "muster access bootstrap");
    }
}

#[test]
fn a035_user_lists_contain_no_password_hashes() {
    let admin = UserSession::admin(node());
    let users = admin.send("GET", USERS);
    assert!(!users.body.contains("$2"), "{}", users.body);
    let users = admin.data("/nacos/v3/auth/user/list?pageNo=1&pageSize=10");
    assert!(users["pageItems"].is_array() && !users.to_string().contains("$2"), "{users}");
}

#[test]
fn history_entry_requires_permission_on_its_configuration() {
    let admin = UserSession::admin(node());
    let config = |tenant: &str| format!("dataId=h&group=G&tenant={tenant}");
    for tenant in ["dev", "prod"] {
        let target = format!("/nacos/v1/cs/configs?{}&content=text-of-{tenant}", config(tenant));
        admin.send("POST", &target).is(200, "true");
    }
    let listed = format!("/nacos/v1/cs/history?search=accurate&pageNo=1&pageSize=9&{}", config("prod"));
    let history_id = admin.send("GET", &listed).json()["pageItems"][0]["id"].as_str().unwrap().to_owned();
    let reader = admin.create_user("historian", &[("dev:*:*", "r")]);
    let read = |tenant: &str| {
        reader.send("GET", &format!("/nacos/v1/cs/history?nid={history_id}&{}", config(tenant)))
    };
    assert_eq!((read("dev").status, read("prod").status), (403, 403));
}

#[test]
fn cve_2025_22228_long_password_is_not_matched_by_prefix() {
    let admin = UserSession::admin(node());
    let password = "p".repeat(72);
    admin.send("POST", &format!("/nacos/v1/auth/users?username=long&password={password}")).json();
    assert_eq!(log_in(node(), "long", &password).status, 200);
    assert_eq!(log_in(node(), "long", &format!("{password}x")).status, 403);
}

/// Passwords and tokens never appear in logs, metrics, the audit log or backups, even if a client puts them
/// in the URL.
#[test]
fn token_in_url_a046_no_secret_is_written_anywhere() {
    let node = start_with_auth(Config::new().env("MUSTER_LOG", "trace"));
    let admin = UserSession::admin(&node);
    let planted = "planted-for-the-search".to_owned();
    admin.send("POST", &format!("/nacos/v3/admin/ns/service?serviceName={planted}")).data();
    let password = encode(&admin_password());
    for target in [
        format!("/nacos/v1/cs/configs?dataId=a&group=G&username=nacos&password={password}"),
        format!("/nacos/v1/cs/configs?dataId=a&group=G&username=nacos&password={MARKER}-wrong"),
        format!("/nacos/v1/cs/configs?dataId=a&group=G&accessToken={}", admin.token),
        format!("/nacos/v1/nothing?password={password}&accessToken={}", admin.token),
    ] {
        node.get(target);
    }
    admin.create_user("dana", &[("dev:*:*", "r")]);
    let key = admin.send("POST", "/nacos/v3/admin/muster/access/key?name=ci&permissions=dev:*:*%3Dr").data();
    let key = key["key"].as_str().unwrap().to_owned();
    let get = |path: &str| admin.send("GET", path).body;
    let outputs = [
        ("log", node.log()),
        ("metrics", get("/nacos/actuator/prometheus")),
        ("record", get("/nacos/v3/admin/muster/audit")),
        ("backup", get("/nacos/v3/admin/muster/backup")),
        ("status", get("/nacos/v3/admin/muster/status")),
    ];
    // Positive control: the search finds the planted name.
    assert!(outputs[2].1.contains(&planted) && outputs[3].1.contains(&planted));
    for (source, text) in outputs {
        for secret in [MARKER, &admin.token, &key] {
            let at = text
                .find(secret)
                .map(|at| text[at.saturating_sub(200)..].chars().take(400).collect::<String>());
            assert_eq!(at, None, "{source} holds {secret}");
        }
    }
}

#[test]
fn a044_well_known_initial_password_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("m.toml");
    std::fs::write(&file, "[access]\nbootstrap-password = \"nacos\"\n").unwrap();
    let checked = Command::new(binary()).arg("check-config").arg(&file).output().unwrap();
    let output = String::from_utf8_lossy(&checked.stderr).into_owned();
    assert!(
        !checked.status.success()
            && output.contains("access.bootstrap-password: the password is a well-known default"),
        "{output}"
    );
}

#[test]
fn failed_logins_are_throttled() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    // The budget refills over time, so a slow machine gets more guesses.
    let mut statuses = (0..100).map(|guess| log_in(&node, "nacos", &format!("guess-{guess}")).status);
    assert_eq!(statuses.next(), Some(403));
    assert_eq!(statuses.find(|status| *status != 403), Some(429));
    let change = |guess| {
        format!("/nacos/v1/auth/users/password?oldPassword=old-{guess}&newPassword={}", admin_password())
    };
    assert!((0..100).any(|guess| admin.send("PUT", &change(guess)).status == 429));
    // The correct password is still accepted.
    assert_eq!(log_in(&node, "nacos", &admin_password()).status, 200);
}

#[test]
fn oversized_fields_are_not_echoed() {
    let node = Node::start();
    let detail = Request::new("GET", "/nacos/v3/admin/muster/services/detail");
    let reply = node.send(&detail.form(format!("serviceName={}", "n".repeat(1 << 20))));
    assert!(reply.status == 404 && reply.body.len() < 20_000, "{}: {} bytes", reply.status, reply.body.len());

    let planned: serde_json::Map<_, _> = (0..100_001).map(|scope| (scope.to_string(), 1.into())).collect();
    let batch = serde_json::json!({"dryRun": true, "planned": planned});
    let reply = node.send(&Request::new("POST", "/nacos/v3/admin/muster/import").json(&batch));
    assert_eq!(reply.status, 400);
    assert!(reply.body.contains("planned may have at most"), "{}", reply.body);
}
