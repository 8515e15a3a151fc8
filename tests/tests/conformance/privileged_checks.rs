//! Check settings that choose the bytes a node sends are reserved for administrators.

use muster_tests::login::{UserSession, bootstrap_admin, start_with_auth};
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, Reply, Request, encode, eventually};
use serde_json::{Value, json};
use std::time::Duration;

const ROUTES: [&str; 2] = ["/nacos/v1/ns/cluster", "/nacos/v3/admin/ns/cluster"];

fn privileged_checkers() -> Vec<Value> {
    vec![
        json!({"type": "HTTP", "method": "DELETE"}),
        json!({"type": "HTTP", "method": "POST", "body": "{}"}),
        json!({"type": "TCP", "send": "FLUSHALL\r\n"}),
        json!({"type": "DNS", "name": "db.test"}),
        json!({"type": "REDIS", "user": "flush_all"}),
        json!({"type": "POSTGRES", "database": "shop"}),
        json!({"type": "POSTGRES", "query": "select 1", "expect": "1"}),
        json!({"type": "MYSQL", "query": "select 1", "expect": "1"}),
        json!({"type": "SCRIPT", "script": "true"}),
    ]
}

fn target(route: &str, checker: &Value) -> String {
    let query = "serviceName=s&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true";
    format!("{route}?{query}&healthChecker={}", encode(&checker.to_string()))
}

#[track_caller]
fn assert_refused(reply: &Reply) {
    reply.has(403, "only an administrator");
}

#[test]
fn anonymous_clients_are_refused_while_logins_are_off() {
    let node = Node::start();
    node.post("/nacos/v1/ns/service?serviceName=s").ok();
    let remote = |target| node.send(&Request::new("PUT", target).header("X-Forwarded-For", "127.0.0.9"));
    for checker in privileged_checkers() {
        assert_refused(&remote(target(ROUTES[0], &checker)));
        assert_eq!(remote(target(ROUTES[1], &checker)).status, 403);
        // Until an administrator exists, local programs act as one.
        node.put(target(ROUTES[0], &checker)).ok();
        remote(target(ROUTES[0], &json!({"type": "TCP"}))).ok();
    }
    bootstrap_admin(&node);
    let admin = UserSession::admin(&node);
    for checker in privileged_checkers() {
        assert_refused(&node.put(target(ROUTES[0], &checker)));
        admin.send("PUT", &target(ROUTES[0], &checker)).ok();
        node.put(target(ROUTES[0], &json!({"type": "NONE"}))).ok();
    }
    // Default and empty values choose nothing, and neither do conditions on the response.
    node.put(target(ROUTES[0], &json!({"type": "HTTP", "method": "GET", "body": "", "expect": "UP"}))).ok();
    node.put(target(ROUTES[0], &json!({"type": "POSTGRES", "user": "postgres", "password": ""}))).ok();
}

#[test]
fn writers_may_keep_a_privileged_check_but_not_change_it() {
    let mut node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let writer = admin.create_user("wanda", &[("public:*:naming/*", "rw")]);
    let reader = admin.create_user("rita", &[("public:*:naming/*", "r")]);
    admin.send("POST", "/nacos/v1/ns/instance?serviceName=s&ip=127.0.0.1&port=1&ephemeral=false").ok();
    let checker = json!({"type": "REDIS", "user": "probe", "password": "Marked-Secret-literal"});
    for route in ROUTES {
        assert_eq!(writer.send("PUT", &target(route, &checker)).status, 403);
    }
    assert_eq!(admin.send("PUT", &target(ROUTES[1], &checker)).status, 200);

    let stored = |user: &UserSession<'_>| {
        user.send("GET", "/nacos/v1/ns/service?serviceName=s").json()["clusters"][0]["healthChecker"].clone()
    };
    assert_eq!(stored(&reader), json!({"type": "REDIS", "user": "******", "password": "******"}));
    let mut shown = stored(&writer);
    assert_eq!(shown["user"], "probe");
    writer.send("PUT", &target(ROUTES[0], &shown)).ok();
    shown["role"] = "primary".into();
    assert_refused(&writer.send("PUT", &target(ROUTES[0], &shown)));

    // The literal password is reported once, with the fix.
    let count = || node.log().matches("password is stored as plain text").count();
    eventually(Duration::from_secs(30), || ensure(count() == 1, || node.log()));
    assert!(node.log().contains("[plugins.grants.REDIS]"));

    node.stop();
    node.start_again();
    assert_eq!(stored(&UserSession::admin(&node))["user"], "probe");
}

#[test]
fn only_an_administrator_may_send_a_secret_of_the_node() {
    let grants = "[secrets]\nprobe = { env = 'PROBE_SECRET' }\n\
                  [plugins.grants.HTTP]\nsecrets = ['probe']\n[plugins.grants.MYSQL]\nsecrets = ['probe']\n";
    let node = start_with_auth(Config::new().append(grants).env("PROBE_SECRET", "Marked-Secret-probe"));
    let admin = UserSession::admin(&node);
    let team = admin.create_user("tina", &[("public:*:*", "rw")]);
    admin.send("POST", "/nacos/v1/ns/instance?serviceName=s&ip=127.0.0.1&port=1&ephemeral=false").ok();
    let undo = "/nacos/v3/admin/muster/check/undo?serviceName=s";
    for checker in [
        json!({"type": "HTTP", "headers": "Authorization:${secret.token}", "token": "secret:probe"}),
        json!({"type": "HTTP", "tls": "true", "tls-ca": "${secret.probe}"}),
        json!({"type": "MYSQL", "user": "probe", "pwd": "secret:probe"}),
    ] {
        let text = encode(&checker.to_string());
        let test = format!(
            "/nacos/v3/admin/muster/services/test-check?serviceName=s&ip=127.0.0.1&port=1&healthChecker={text}"
        );
        assert_refused(&team.send("POST", &test));
        assert_refused(&team.send("PUT", &target(ROUTES[0], &checker)));
        admin.send("PUT", &target(ROUTES[0], &checker)).ok();
        team.send("PUT", &target(ROUTES[0], &checker)).ok();

        let mut changed = checker.clone();
        changed[if checker["type"] == "HTTP" { "path" } else { "user" }] = "/other".into();
        assert_refused(&team.send("PUT", &target(ROUTES[0], &changed)));
        team.send("PUT", &target(ROUTES[0], &json!({"type": "NONE"}))).ok();
        assert_refused(&team.send("POST", undo));
    }
    team.send(
        "PUT",
        &target(ROUTES[0], &json!({"type": "MYSQL", "user": "probe", "pwd": "Marked-Secret-own"})),
    )
    .ok();
}
