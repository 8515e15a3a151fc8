//! Users and permissions are replicated to all members.

use muster_tests::login::{UserSession, bootstrap_admin};
use muster_tests::observe::{SHORT_TIMEOUT, wait_for_leader};
use muster_tests::{Cluster, Node, Request, eventually, wait::ensure};

/// Sends a request that appears to be proxied from another machine.
fn send_as_remote(node: &Node, method: &str, target: &str) -> u16 {
    node.send(&Request::new(method, target).header("X-Forwarded-For", "127.9.9.9")).status
}

const MEMBERS: &str = "/nacos/v3/admin/core/state?x=1";
const SWITCHES: &str = "/nacos/v3/admin/ns/ops/switches?entry=pushEnabled&value=true";

#[test]
fn a012_a037_a040_users_and_permissions_apply_on_all_members() {
    let mut cluster = Cluster::start_with(3, |config| config.text("access", "clients", "login"));
    wait_for_leader(&cluster, 3);
    // Remote administration of a new cluster requires a login.
    assert_eq!(send_as_remote(cluster.node(1), "PUT", SWITCHES), 403);
    assert_eq!(cluster.node(1).put(SWITCHES).status, 200);

    // Any member's token bootstraps the administrator, once per cluster.
    let tokens: Vec<String> = cluster.all().map(bootstrap_token).collect();
    bootstrap_admin(cluster.node(2));
    for (node, token) in cluster.all().zip(&tokens) {
        let form = format!("password=Marked-Secret-again&bootstrapToken={}", token.trim());
        let again = node.send(&Request::new("POST", "/nacos/v1/auth/users/admin").form(form));
        assert_eq!(again.json()["code"], 409, "{}", again.body);
    }
    eventually(SHORT_TIMEOUT, || ensure(cluster.node(1).put(SWITCHES).status == 403, || "still open".into()));

    // A token from one member and a permission granted at another apply at the third.
    let admin = UserSession::admin(cluster.node(0));
    let dana = admin.create_user("dana", &[("dev:*:*", "r")]);
    let read_status = |node: usize, tenant: &str| {
        let session = UserSession { node: cluster.node(node), token: dana.token.clone() };
        session.send("GET", &format!("/nacos/v1/cs/configs?dataId=a&group=G&tenant={tenant}")).status
    };
    let seen = |expected: [u16; 2]| {
        eventually(SHORT_TIMEOUT, || {
            let seen: Vec<_> =
                (0..3).map(|node| [read_status(node, "dev"), read_status(node, "prod")]).collect();
            ensure(seen.iter().all(|statuses| *statuses == expected), || {
                format!("{seen:?}, not {expected:?}")
            })
        });
    };
    seen([404, 403]);
    let admin = UserSession { node: cluster.node(1), token: admin.token };
    admin.send("POST", "/nacos/v1/auth/permissions?role=role-of-dana&resource=prod:*:*&action=r").json();
    seen([404, 404]);
    admin.send("DELETE", "/nacos/v1/auth/users?username=dana").json();
    seen([403, 403]);

    // The token survives the loss of the member that issued it.
    let token = admin.token;
    cluster.kill(0);
    let session = UserSession { node: cluster.node(2), token };
    eventually(SHORT_TIMEOUT, || {
        ensure(session.send("GET", MEMBERS).status == 200, || "the token is rejected".into())
    });
}

#[test]
fn a_browser_session_and_its_logout_apply_on_all_members() {
    let cluster = Cluster::start_with(2, |config| config.text("access", "clients", "login"));
    let token_file = cluster.node(0).data().join("first-administrator.token");
    eventually(SHORT_TIMEOUT, || ensure(token_file.exists(), || "no bootstrap token yet".into()));
    bootstrap_admin(cluster.node(0));
    let request = |method| Request::new(method, "/nacos/v3/auth/session").header("X-Muster-Console", "1");
    let form = format!("username=nacos&password={}", muster_tests::login::admin_password());
    let login = cluster.node(0).send(&request("POST").form(form));
    let cookie = login.header("set-cookie").and_then(|value| value.split(';').next()).unwrap();
    let wait_for_user = |node: usize, expected: Option<&str>| {
        eventually(SHORT_TIMEOUT, || {
            let session = cluster.node(node).send(&request("GET").header("Cookie", cookie)).data();
            ensure(session["user"].as_str() == expected, || session.to_string())
        });
    };
    wait_for_user(1, Some("nacos"));
    assert_eq!(cluster.node(1).send(&request("DELETE").header("Cookie", cookie)).data()["revoked"], true);
    wait_for_user(0, None);
}

fn bootstrap_token(node: &Node) -> String {
    std::fs::read_to_string(node.data().join("first-administrator.token")).expect("each member has a file")
}
