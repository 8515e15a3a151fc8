//! Users and permissions are replicated to all members.

use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, bootstrap_admin, cli};
use muster_tests::node::{START_DEADLINE, binary};
use muster_tests::observe::{ELECTION_TIMEOUT, SHORT_TIMEOUT, wait_all_up, wait_for_leader};
use muster_tests::process::Process;
use muster_tests::{Cluster, Grpc, Node, Request, eventually, wait::ensure};
use serde_json::{Value, json};
use std::process::Command;

/// Sends a request that appears to be proxied from another machine.
fn send_as_remote(node: &Node, method: &str, target: &str) -> u16 {
    node.send(&Request::new(method, target).header("X-Forwarded-For", "127.9.9.9")).status
}

const MEMBERS: &str = "/nacos/v3/admin/core/state?x=1";
const NODES: &str = "/nacos/v3/admin/core/cluster/node/list";
const SWITCHES: &str = "/nacos/v3/admin/ns/ops/switches?entry=pushEnabled&value=true";

#[test]
fn member_that_has_not_joined_refuses_remote_administration() {
    let cluster = Cluster::start_first_of(2);
    let config = cluster.invite(1).text("access", "clients", "login");
    let outsider = Node::with(config.text("cluster", "secret", "Marked-Secret of another cluster"));
    assert_eq!(send_as_remote(&outsider, "GET", NODES), 403);
    assert_eq!(outsider.get(NODES).status, 200);
}

#[test]
fn new_cluster_creates_its_administrator_and_logs_no_failure() {
    let password = muster_tests::login::admin_password();
    let cluster = Cluster::start_with(3, |config| config.text("access", "bootstrap-password", &password));
    for node in cluster.all() {
        let users = "/nacos/v3/auth/user/list?pageNo=1&pageSize=1";
        eventually(SHORT_TIMEOUT, || ensure(node.get(users).status == 403, || "no administrator".into()));
        UserSession::admin(node);
    }
    for log in cluster.all().map(Node::log) {
        let noise = ["belongs to no group yet", "vote changed", "failed to create the first"];
        assert!(!noise.iter().any(|text| log.contains(text)), "{log}");
    }
}

#[test]
fn a012_a037_a040_users_and_permissions_apply_on_all_members() {
    let mut cluster = Cluster::start_with(3, |config| config.text("access", "clients", "login"));
    wait_for_leader(&cluster, 3);
    // Without a login, a new cluster shows its state to a local caller, and takes no change.
    assert_eq!(send_as_remote(cluster.node(1), "GET", NODES), 403);
    assert_eq!(cluster.node(1).get(NODES).status, 200);
    assert_eq!(cluster.node(1).put(SWITCHES).status, 403);

    // Any member's token bootstraps the administrator, once per cluster.
    let tokens: Vec<String> = cluster.all().map(bootstrap_token).collect();
    bootstrap_admin(cluster.node(2));
    for (node, token) in cluster.all().zip(&tokens) {
        let form = format!("password=Marked-Secret-again&bootstrapToken={}", token.trim());
        let again = node.send(&Request::new("POST", "/nacos/v1/auth/users/admin").form(form));
        assert_eq!(again.json()["code"], 409, "{}", again.body);
    }
    eventually(SHORT_TIMEOUT, || ensure(cluster.node(1).get(NODES).status == 403, || "still open".into()));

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

    // A member that does not respond may only be cut off.
    eventually(ELECTION_TIMEOUT, || {
        let mut remove = cli(cluster.node(2), &["access", "user", "remove", "dana"]);
        let (_, output) =
            Process::start(remove.env("MUSTER_TOKEN", &session.token), None).finish(START_DEADLINE);
        ensure(output.matches("does not respond").count() == 1, || output)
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

/// Waits for the token, which a member may write after it is ready.
fn bootstrap_token(node: &Node) -> String {
    let file = node.data().join("first-administrator.token");
    eventually(SHORT_TIMEOUT, || std::fs::read_to_string(&file).map_err(|error| error.to_string()))
}

#[test]
fn one_command_closes_the_connections_of_a_removed_user() {
    let cluster = Cluster::start_with(2, |config| config.text("access", "clients", "login"));
    bootstrap_admin(cluster.node(0));
    let admin = UserSession::admin(cluster.node(0));
    let [dana, lee] = ["dana", "lee"].map(|name| admin.create_user(name, &[("*", "rw")]));
    let [of_dana, of_lee] = [&dana, &lee].map(|user| {
        let grpc = Grpc::connect(cluster.node(1).grpc()).set_up(SETUP);
        let request = r#"{"namespace":"public","groupName":"G","serviceName":"orders"}"#;
        eventually(SHORT_TIMEOUT, || {
            let response = grpc.call_with_token(&user.token, "ServiceQueryRequest", request);
            ensure(response.json["resultCode"] == 200, || format!("{response:?}"))
        });
        grpc
    });
    let wait_for_logins = |viewer: &UserSession<'_>, expected: Value| {
        eventually(SHORT_TIMEOUT, || {
            let clients = viewer.data("/nacos/v3/admin/muster/clients")["clients"].clone();
            let logins = clients.as_array().unwrap().iter();
            let logins: Value = logins.map(|client| json!([client["user"], client["loginEnded"]])).collect();
            ensure(logins == expected, || clients.to_string())
        });
    };
    admin.send("DELETE", "/nacos/v1/auth/users?username=dana").json();
    wait_for_logins(&admin, json!([["dana", "revoked"], ["lee", null]]));
    assert_eq!(lee.send("POST", "/nacos/v3/admin/muster/clients/disconnect").status, 403);

    let disconnect = |arguments: &[&str]| {
        let mut command = Command::new(binary());
        command.args(["access", "disconnect", "--server", &format!("http://{}", admin.node.addr)]);
        let (status, output) = Process::start(command.args(arguments), None).finish(SHORT_TIMEOUT);
        assert!(status.success(), "{output}");
        output
    };
    assert!(disconnect(&["lee"]).contains("Closed 0 connections."));
    assert!(disconnect(&["--dry-run"]).contains("Would close 1 connection."));
    assert!(disconnect(&[]).contains("dana"));
    eventually(SHORT_TIMEOUT, || ensure(of_dana.is_closed(), || "still open".into()));
    wait_for_logins(&admin, json!([["lee", null]]));
    wait_for_logins(&lee, json!([[null, null]]));
    assert!(!of_lee.is_closed());
}

#[test]
#[ignore = "needs the last release, which `tests/run upgrade` builds"]
fn roles_outlive_their_users_throughout_a_rolling_upgrade() {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let release = std::env::var("MUSTER_RELEASE_BIN").expect("run by tests/run upgrade");
    let mut cluster = Cluster::start_with(3, |config| config.with_program(Some((&release).into())));
    // The leader comes last, so that one of the older release gets the commands of upgraded members.
    let leader = wait_for_leader(&cluster, 3);
    for step in 1..=3 {
        let upgraded = (leader + step) % 3;
        cluster.upgrade(upgraded);
        cluster.wait_all_ready();
        wait_for_leader(&cluster, 3);
        wait_all_up(&cluster);
        assert_roles_outlive_users(&cluster, upgraded);
    }
}

/// Takes the last user from roles through `member`. They must be kept on all members.
pub(super) fn assert_roles_outlive_users(cluster: &Cluster, member: usize) {
    let node = cluster.node(member);
    let access = |line: &str| {
        let arguments: Vec<_> = ["access"].into_iter().chain(line.split(' ')).collect();
        let (status, output) = Process::start(&mut cli(node, &arguments), None).finish(ELECTION_TIMEOUT);
        assert!(status.success(), "{line}: {output}");
    };
    for removal in ["role unassign dev", "user remove"] {
        access("role assign dev oidc-group:last");
        access("role grant dev vacant:*:* rw");
        access(&format!("{removal} oidc-group:last"));
        for node in cluster.all() {
            eventually(SHORT_TIMEOUT, || {
                let users = node.get("/nacos/v3/auth/role/list?role=dev").data();
                let permissions = node.get("/nacos/v3/auth/permission/list?role=dev").data();
                let is_kept = users["totalCount"] == 0 && permissions["totalCount"] == 1;
                ensure(is_kept, || format!("{users} {permissions}"))
            });
        }
    }
}
