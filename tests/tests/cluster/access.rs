//! Users and permissions are replicated to all members.

use muster_tests::login::{Somebody, administer};
use muster_tests::seen::{SOON, leader};
use muster_tests::{Cluster, Node, Request, eventually, wait::hold};

/// Sends a request that appears to be proxied from another machine.
fn from_elsewhere(node: &Node, method: &str, target: &str) -> u16 {
    node.send(&Request::new(method, target).header("X-Forwarded-For", "127.9.9.9")).status
}

const MEMBERS: &str = "/nacos/v3/admin/core/state?x=1";
const SWITCHES: &str = "/nacos/v3/admin/ns/ops/switches?entry=pushEnabled&value=true";

#[test]
fn a012_a037_a040_what_one_member_is_told_counts_on_all() {
    let mut cluster = Cluster::start_with(3, |config| config.text("access", "clients", "login"));
    leader(&cluster, 3);
    // Remote administration of a new cluster requires a login.
    assert_eq!(from_elsewhere(cluster.node(1), "PUT", SWITCHES), 403);
    assert_eq!(cluster.node(1).put(SWITCHES).status, 200);

    // Any member's token bootstraps the administrator, once per cluster.
    let tokens: Vec<String> = cluster.all().map(first_token).collect();
    administer(cluster.node(2));
    for (node, token) in cluster.all().zip(&tokens) {
        let form = format!("password=Marked-Secret-again&bootstrapToken={}", token.trim());
        let again = node.send(&Request::new("POST", "/nacos/v1/auth/users/admin").form(form));
        assert_eq!(again.json()["code"], 409, "{}", again.body);
    }
    eventually(SOON, || hold(cluster.node(1).put(SWITCHES).status == 403, || "still open".into()));

    // A token from one member and a permission granted at another apply at the third.
    let first = Somebody::first(cluster.node(0));
    let dana = first.create("dana", &[("dev:*:*", "r")]);
    let at = |node: usize, tenant: &str| {
        let there = Somebody { node: cluster.node(node), token: dana.token.clone() };
        there.send("GET", &format!("/nacos/v1/cs/configs?dataId=a&group=G&tenant={tenant}")).status
    };
    let seen = |wanted: [u16; 2]| {
        eventually(SOON, || {
            let seen: Vec<_> = (0..3).map(|node| [at(node, "dev"), at(node, "prod")]).collect();
            hold(seen.iter().all(|one| *one == wanted), || format!("{seen:?}, not {wanted:?}"))
        });
    };
    seen([404, 403]);
    let first = Somebody { node: cluster.node(1), token: first.token };
    first.send("POST", "/nacos/v1/auth/permissions?role=role-of-dana&resource=prod:*:*&action=r").json();
    seen([404, 404]);
    first.send("DELETE", "/nacos/v1/auth/users?username=dana").json();
    seen([403, 403]);

    // The token survives the loss of the member that issued it.
    let token = first.token;
    cluster.kill(0);
    let there = Somebody { node: cluster.node(2), token };
    eventually(SOON, || hold(there.send("GET", MEMBERS).status == 200, || "not let in".into()));
}

fn first_token(node: &Node) -> String {
    std::fs::read_to_string(node.data().join("first-administrator.token")).expect("each member has a file")
}
