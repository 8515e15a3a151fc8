//! Authentication, users, roles and permissions.

use crate::common::SHORT_TIMEOUT;
use muster_tests::login::{UserSession, admin_password, bootstrap_admin, log_in, start_with_auth, token_of};
use muster_tests::secrets::MARKER;
use muster_tests::{Config, Node, Request, encode, eventually, name, wait::ensure};
use serde_json::json;
use std::sync::OnceLock;

/// Returns the node shared by tests that do not affect other tests' permissions.
fn node() -> &'static Node {
    static NODE: OnceLock<Node> = OnceLock::new();
    NODE.get_or_init(|| start_with_auth(Config::new()))
}

const CONFIG: &str = "/nacos/v1/cs/configs?dataId=a.yaml&group=G";

#[test]
fn a001_a002_a003_a004_a007_all_login_endpoints_respond_alike() {
    let password = encode(&admin_password());
    let form = Request::new("POST", "/nacos/v1/auth/users/login")
        .form(format!("username=nacos&password={password}"));
    let query = Request::new("POST", format!("/nacos/v1/auth/login?username=nacos&password={password}"));
    let mixed =
        Request::new("POST", "/nacos/v3/auth/user/login?username=nacos").form(format!("password={password}"));
    for request in [form, query, mixed] {
        let reply = node().send(&request);
        let json = reply.json();
        let token = json["accessToken"].as_str().unwrap();
        assert_eq!(reply.header("authorization"), Some(format!("Bearer {token}").as_str()));
        assert!(json["tokenTtl"].as_u64().is_some_and(|ttl| ttl > 0 && ttl <= 18_000), "{json}");
        assert_eq!((&json["globalAdmin"], &json["username"]), (&json!(true), &json!("nacos")));
    }
    assert_ne!(node().get(format!("/nacos/v1/auth/login?username=nacos&password={password}")).status, 200);
}

#[test]
fn a005_a006_wrong_password_and_unknown_user_get_the_same_response() {
    let (wrong, unknown) = (log_in(node(), "nacos", "wrong"), log_in(node(), "nobody", "wrong"));
    wrong.is(403, "user not found!");
    unknown.is(403, "user not found!");
}

#[test]
fn a016_a017_a018_a019_only_public_endpoints_work_without_credentials() {
    let reply = node().get(CONFIG);
    let json = reply.value();
    assert_eq!(
        (reply.status, &json["status"], &json["message"]),
        (403, &json!(403), &json!("user not found!"))
    );
    assert_eq!(json["path"], "/nacos/v1/cs/configs");
    let client = muster_tests::Grpc::connect(node().grpc()).set_up(muster_tests::grpc::SETUP);
    let body = r#"{"headers":{},"dataId":"a.yaml","group":"G","tenant":"","module":"config"}"#;
    client.call("ConfigQueryRequest", body).fails("ConfigQueryResponse", 500, 403);
    let token = token_of(&log_in(node(), "nacos", &admin_password()));
    client.call_with_token(&token, "ConfigQueryRequest", body).fails("ConfigQueryResponse", 500, 300);
    client.call("ServerCheckRequest", r#"{"headers":{},"module":"internal"}"#).ok("ServerCheckResponse");
}

#[test]
fn a015_username_and_password_are_accepted_on_every_request() {
    let get_with_password =
        |password: &str| node().get(format!("{CONFIG}&username=nacos&password={}", encode(password)));
    assert_eq!(get_with_password(&admin_password()).status, 404);
    assert_eq!(get_with_password("wrong").status, 403);
}

#[test]
fn a009_a010_a013_token_is_accepted_in_header_or_query_unless_modified() {
    let token = token_of(&log_in(node(), "nacos", &admin_password()));
    let status_of = |request: Request| node().send(&request).status;
    let plain = || Request::new("GET", CONFIG);
    assert_eq!(status_of(plain().header("Authorization", &format!("Bearer {token}"))), 404);
    assert_eq!(status_of(Request::new("GET", format!("{CONFIG}&accessToken={token}"))), 404);
    assert_eq!(status_of(plain().header("accessToken", &token)), 404);
    let mut altered = token.clone();
    altered.truncate(token.len() - 2);
    for (wrong, expected_text) in [(altered.as_str(), "Invalid signature"), ("abc", "token invalid!")] {
        let reply = node().get(format!("{CONFIG}&accessToken={wrong}"));
        assert_eq!((reply.status, &reply.value()["message"]), (403, &json!(expected_text)));
    }
}

#[test]
fn a023_a042_a043_read_permission_is_limited_to_its_namespace() {
    let admin = UserSession::admin(node());
    let reader = admin.create_user("lee", &[("dev:*:*", "r")]);
    for tenant in ["dev", "prod"] {
        let target = format!("{CONFIG}&tenant={tenant}&content=text-of-{tenant}");
        admin.send("POST", &target).is(200, "true");
    }
    let read = |tenant: &str| reader.send("GET", &format!("{CONFIG}&tenant={tenant}"));
    read("dev").is(200, "text-of-dev");
    assert_eq!(read("prod").status, 403);
    assert_eq!(reader.send("POST", &format!("{CONFIG}&tenant=dev&content=x")).status, 403);
    // The parameter and the list name different namespaces.
    let lines = "a.yaml\u{2}G\u{2}\u{2}dev\u{1}a.yaml\u{2}G\u{2}\u{2}prod\u{1}";
    let target = format!("/nacos/v1/cs/configs/listener?tenant=dev&Listening-Configs={}", encode(lines));
    reader.send("POST", &target).is(200, "a.yaml%02G%02dev%01\n");
    let client = muster_tests::Grpc::connect(node().grpc()).set_up(muster_tests::grpc::SETUP);
    let context = |tenant: &str| json!({"dataId": "a.yaml", "group": "G", "tenant": tenant, "md5": ""});
    let body = json!({"listen": true, "configListenContexts": [context("dev"), context("prod")]}).to_string();
    let response = client.call_with_token(&reader.token, "ConfigBatchListenRequest", &body);
    let changed = &response.ok("ConfigChangeBatchListenResponse")["changedConfigs"];
    assert_eq!(changed, &json!([{"dataId": "a.yaml", "group": "G", "tenant": "dev"}]));
    let visible = reader.data("/nacos/v3/admin/core/namespace/list");
    let visible: Vec<_> =
        visible.as_array().unwrap().iter().map(|namespace| namespace["namespace"].clone()).collect();
    assert_eq!(visible, ["dev"]);
}

/// A subscription lasts as long as its connection, but the permission can be revoked earlier.
#[test]
fn revoking_a_permission_stops_pushes_until_it_is_granted_again() {
    let (admin, service) = (UserSession::admin(node()), name("orders"));
    let clients = ["robin", "max"].map(|user| {
        let user = admin.create_user(user, &[("dev:*:*", "r")]);
        let client = muster_tests::Grpc::connect(node().grpc()).set_up(muster_tests::grpc::SETUP);
        let body = json!({"namespace": "dev", "serviceName": service, "groupName": "DEFAULT_GROUP",
            "subscribe": true, "clusters": "", "module": "naming"});
        client
            .call_with_token(&user.token, "SubscribeServiceRequest", &body.to_string())
            .ok("SubscribeServiceResponse");
        client
    });
    let register = |port: u16| {
        let instance = format!("serviceName={service}&namespaceId=dev&ip=127.0.0.1&port={port}");
        admin.send("POST", &format!("/nacos/v1/ns/instance?{instance}")).ok();
    };
    register(1);
    for client in &clients {
        client.wait_push(SHORT_TIMEOUT, &service, &["127.0.0.1:1=true"]);
    }
    admin.send("DELETE", "/nacos/v1/auth/permissions?role=role-of-robin&resource=dev:*:*&action=r").json();
    register(2);
    clients[1].wait_push(SHORT_TIMEOUT, &service, &["127.0.0.1:1=true", "127.0.0.1:2=true"]);
    let received = clients[0].received_of("NotifySubscriberRequest");
    assert!(received.iter().all(|push| push.hosts() == ["127.0.0.1:1=true"]), "{received:?}");
    eventually(SHORT_TIMEOUT, || {
        let found = admin.data(&format!(
            "/nacos/v3/admin/muster/services/subscribers?namespaceId=dev&serviceName={service}"
        ));
        let states = [0, 1].map(|index| found["subscribers"][index]["push"]["state"].as_str().unwrap());
        ensure(states.contains(&"pending") && states.contains(&"acknowledged"), || found.to_string())
    });
    admin.send("POST", "/nacos/v1/auth/permissions?role=role-of-robin&resource=dev:*:*&action=r").json();
    clients[0].wait_push(SHORT_TIMEOUT, &service, &["127.0.0.1:1=true", "127.0.0.1:2=true"]);
}

#[test]
fn a045_a048_a049_public_endpoints_and_ignored_credentials() {
    for path in ["/actuator/health", "/v1/console/health/readiness", "/v3/admin/core/state/liveness"] {
        assert_eq!(node().get(format!("/nacos{path}")).status, 200, "{path}");
    }
    let admin = UserSession::admin(node());
    let signed = format!("{CONFIG}&ak=a&signature=b&data=c");
    let signed = Request::new("GET", signed).header("Spas-AccessKey", "a").header("Spas-Signature", "b");
    let token = format!("Bearer {}", admin.token);
    assert_eq!(node().send(&signed.header("Authorization", &token)).status, 404);
    let client = muster_tests::Grpc::connect(node().grpc()).set_up(muster_tests::grpc::SETUP);
    let response =
        client.call_with_token(&admin.token, "ServerReloadRequest", r#"{"headers":{},"module":"internal"}"#);
    response.fails("ErrorResponse", 500, 502);
}

#[test]
fn a029_a041_changing_own_password_invalidates_tokens() {
    let admin = UserSession::admin(node());
    let user = admin.create_user("sam", &[("dev:*:*", "r")]);
    let change = |name: &str| format!("/nacos/v1/auth/users?username={name}&newPassword={MARKER}-other");
    assert_eq!(user.send("PUT", &change("nacos")).status, 403);
    assert_eq!(user.send("PUT", &change("sam")).json()["data"], "update user ok!");
    let target = format!("{CONFIG}&tenant=dev");
    assert_eq!(user.send("GET", &target).value()["message"], "token expired!");
    assert_eq!(log_in(node(), "sam", &format!("{MARKER}-sam")).status, 403);
    let again =
        UserSession { node: node(), token: token_of(&log_in(node(), "sam", &format!("{MARKER}-other"))) };
    assert_ne!(again.send("GET", &target).status, 403);
    admin.send("DELETE", "/nacos/v1/auth/users?username=sam").json();
    assert_eq!(again.send("GET", &target).status, 403);
}

#[test]
fn a030_a031_a032_a033_a034_a036_a039_invalid_changes_are_rejected_with_a_reason() {
    let admin = UserSession::admin(node());
    admin.create_user("kim", &[("dev:*:*", "r")]);
    for (method, target, expected_text) in [
        ("POST", "users?username=kim&password=another-one", "user 'kim' already exist!"),
        ("POST", "roles?role=ROLE_ADMIN&username=kim", "role 'ROLE_ADMIN' is not permitted to create!"),
        ("DELETE", "roles?role=ROLE_ADMIN", "role 'ROLE_ADMIN' is not permitted to delete!"),
        (
            "POST",
            "roles?role=role-of-kim&username=kim",
            "user 'kim' already bound to the role 'role-of-kim'!",
        ),
        ("POST", "roles?role=r&username=nobody", "user 'nobody' not found!"),
        ("POST", "permissions?role=ghosts&resource=dev:*:*&action=r", "role ghosts not found!"),
        ("DELETE", "users?username=nacos", "cannot delete admin: nacos"),
        ("POST", "users?username=x&password=nacos", "the password is a well-known default"),
    ] {
        admin.send(method, &format!("/nacos/v1/auth/{target}")).has(400, expected_text);
    }
    let long = "p".repeat(73);
    admin
        .send("POST", &format!("/nacos/v1/auth/users?username=x&password={long}"))
        .has(400, "must not exceed 72");
    let users =
        admin.send("GET", "/nacos/v1/auth/users?search=accurate&username=kim&pageNo=1&pageSize=10").json();
    assert_eq!(users["pageItems"], json!([{"username": "kim", "password": ""}]));
    let exists = |action: &str| {
        let target = format!("/nacos/v3/auth/permission?role=role-of-kim&resource=dev:*:*&action={action}");
        admin.data(&target)
    };
    assert_eq!((exists("r"), exists("w")), (json!(true), json!(false)));
}

#[test]
fn a_role_keeps_its_permissions_until_it_is_deleted() {
    let admin = UserSession::admin(node());
    let delete = |target: &str| admin.send("DELETE", &format!("/nacos/v1/auth/{target}")).json();
    let may_read = |user: &UserSession<'_>| user.send("GET", &format!("{CONFIG}&tenant=kept")).status != 403;
    let listed = |user: &UserSession<'_>, kind: &str| {
        user.data(&format!("/nacos/v3/auth/{kind}/list?role=role-of-terra"))["totalCount"].clone()
    };
    admin.create_user("terra", &[("kept:*:*", "r")]);
    // The Terraform provider changes a password in this way.
    delete("users?username=terra");
    let user = admin.create_user("terra", &[]);
    assert!(may_read(&user));

    delete("roles?role=role-of-terra&username=terra");
    assert!(!may_read(&user));
    assert_eq!([listed(&admin, "role"), listed(&admin, "permission")], [0, 1]);
    let team_lead = admin.create_user("terra-lead", &[("users/terra*", "r")]);
    assert_eq!(listed(&team_lead, "permission"), 0);
    admin.grant("role-of-terra", "terra", &[]);
    assert!(may_read(&user));

    delete("roles?role=role-of-terra");
    admin.grant("role-of-terra", "terra", &[]);
    assert!(!may_read(&user));
}

#[test]
fn a037_a038_admin_bootstrap_needs_the_token_file_and_works_once() {
    let node = Node::start();
    let state = |node: &Node| node.get("/nacos/v1/console/server/state").json()["auth_admin_request"].clone();
    assert_eq!(state(&node), "true");
    let create = |extra: &str| node.post(format!("/nacos/v3/auth/user/admin?password=other-pass-1{extra}"));
    create("").has(403, "muster access bootstrap");
    create("&bootstrapToken=guessed").has(403, "muster access bootstrap");
    let file = node.data().join("first-administrator.token");
    assert!(file.exists());
    bootstrap_admin(&node);
    assert_eq!(state(&node), "false");
    assert_eq!(create("").json()["code"], 409);
    eventually(SHORT_TIMEOUT, || ensure(!file.exists(), || "the token file still exists".into()));
}

#[test]
fn clients_need_no_login_by_default() {
    let node = Node::start();
    bootstrap_admin(&node);
    node.post(format!("{CONFIG}&content=x")).is(200, "true");
    // SDKs configured with credentials that were never checked keep working.
    let reply = log_in(&node, "nacos", "left over");
    assert_eq!((&reply.json()["globalAdmin"], &reply.json()["anonymous"]), (&json!(false), &json!(true)));
    let anonymous = UserSession { node: &node, token: token_of(&reply) };
    anonymous.send("GET", CONFIG).is(200, "x");
    assert_eq!(anonymous.send("GET", "/nacos/v1/auth/users?search=accurate").status, 403);
    // Administration requires a login, even from localhost.
    assert_eq!(node.put("/nacos/v1/ns/operator/switches?entry=healthCheckTimes&value=2").status, 403);
    assert_eq!(node.get("/nacos/v3/admin/muster/plugins").status, 403);
    assert_eq!(node.get("/nacos/v3/admin/muster/backup").status, 403);
    let admin = UserSession::admin(&node);
    admin.send("PUT", "/nacos/v1/ns/operator/switches?entry=healthCheckTimes&value=2").ok();
}

#[test]
fn a012_a_login_survives_a_restart() {
    let mut node = start_with_auth(Config::new());
    let token = UserSession::admin(&node).token;
    node.stop();
    node.start_again();
    assert_eq!(UserSession { node: &node, token }.send("GET", CONFIG).status, 404);
}

#[test]
fn a011_token_ttl_is_configurable() {
    let node = start_with_auth(Config::new().text("access", "token-ttl", "1m"));
    let json = log_in(&node, "nacos", &admin_password()).json();
    assert_eq!(json["tokenTtl"], 45, "clients renew the token before it expires");
}

#[test]
fn api_key_has_only_its_own_permissions() {
    let admin = UserSession::admin(node());
    let target =
        format!("/nacos/v3/admin/muster/access/key?name=exporter&permissions={}&days=1", encode("node/*=r"));
    let key = admin.send("POST", &target).data()["key"].as_str().unwrap().to_owned();
    let exporter = UserSession { node: node(), token: key };
    assert_eq!(exporter.send("GET", "/nacos/actuator/prometheus").status, 200);
    assert_eq!(exporter.send("GET", CONFIG).status, 403);
    assert_eq!(exporter.send("PUT", "/nacos/v1/ns/operator/switches?entry=x&value=1").status, 403);
    admin.send("DELETE", "/nacos/v3/admin/muster/access/key?name=exporter").data();
    assert_eq!(exporter.send("GET", "/nacos/actuator/prometheus").status, 403);
}

#[test]
fn audit_log_records_principal_and_changes() {
    let admin = UserSession::admin(node());
    admin.send("POST", "/nacos/v3/admin/ns/service?serviceName=recorded&protectThreshold=0.5").data();
    admin.send("PUT", "/nacos/v3/admin/ns/service?serviceName=recorded&protectThreshold=0.7").data();
    let entries = admin.data("/nacos/v3/admin/muster/audit?size=1000");
    let matches_service =
        |entry: &&serde_json::Value| entry["altered"][0]["what"] == "service public#DEFAULT_GROUP@@recorded";
    let found: Vec<_> = entries.as_array().unwrap().iter().filter(matches_service).collect();
    assert_eq!(found.len(), 2, "{entries}");
    assert_eq!((&found[0]["by"], &found[0]["from"]), (&json!("nacos"), &json!("127.0.0.1")));
    let field = json!([{"name": "protect_threshold", "before": "0.5", "after": "0.7"}]);
    assert_eq!(found[0]["altered"][0]["fields"], field);
}

#[test]
fn pre_auth_cluster_stays_open_and_warns_until_admin_bootstrap() {
    const SWITCHES: &str = "/nacos/v3/admin/ns/ops/switches?entry=pushEnabled&value=true";
    // The instances in the fixture are on other hosts.
    let config = Config::new().set("health", "targets", r#"["127.0.0.0/8"]"#);
    let node = Node::with_data(config, |data| {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../host/raft/tests/fixtures/0.1.0/muster.redb");
        std::fs::create_dir_all(data).unwrap();
        std::fs::copy(file, data.join("muster.redb")).unwrap();
    });
    let remote_request = || node.send(&Request::new("PUT", SWITCHES).header("X-Forwarded-For", "127.9.9.9"));
    assert_eq!(remote_request().status, 200);
    eventually(4 * SHORT_TIMEOUT, || {
        let warned = node.log().contains("anyone who can reach this node can administer the cluster");
        ensure(warned, || node.log())
    });
    bootstrap_admin(&node);
    eventually(SHORT_TIMEOUT, || ensure(remote_request().status == 403, || "still open".into()));
}

#[test]
fn user_manager_cannot_escalate_to_admin() {
    let admin = UserSession::admin(node());
    let lee = admin.create_user("looks-after-users", &[("users/*", "rw")]);
    admin.create_user("is-looked-after", &[]);
    let set = |name: &str| {
        let target = format!("/nacos/v1/auth/users?username={name}&newPassword={MARKER}-new");
        lee.send("PUT", &target).status
    };
    assert_eq!((set("is-looked-after"), set("nacos")), (200, 403));
}
