//! Proposals in a cluster that loses its leader, in a restored one, and during an upgrade.

use muster_tests::approval::{CHANGE, RELEASE, approve, author_and_approver, post_json, propose, with_rule};
use muster_tests::login::{UserSession, bootstrap_admin, log_in, token_of};
use muster_tests::node::binary;
use muster_tests::observe::wait_for_leader;
use muster_tests::process::run;
use muster_tests::secrets::MARKER;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Node, Request, eventually};
use serde_json::json;
use std::process::Command;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);

/// Approves until `content` is served: an election may interrupt a request before or after its write.
fn approve_and_read(bob: &UserSession<'_>, id: &str, content: &str) {
    eventually(DEADLINE, || {
        let approved = approve(bob, "a", id);
        let read = bob.node.get("/nacos/v1/cs/configs?group=G&dataId=a");
        ensure(read.body == content, || format!("{}; read {}", approved.body, read.status))
    });
}

#[test]
fn a_proposal_survives_the_loss_of_the_leader_and_a_restore() {
    let mut cluster = Cluster::start_with(3, with_rule);
    let node = cluster.node(0);
    bootstrap_admin(node);
    let admin = UserSession::admin(node);
    let (ann, bob) = author_and_approver(&admin);
    // Large enough to be stored in chunks.
    let content = "x".repeat(300_000);
    let request = Request::new("POST", RELEASE).form(format!("groupName=G&dataId=a&content={content}"));
    let proposed = node.send(&request.header("Authorization", &format!("Bearer {}", ann.token))).data();
    let (id, token) = (proposed["id"].as_str().expect("an id"), bob.token);

    let directory = tempfile::tempdir().expect("a directory");
    let (file, server) = (directory.path().join("backup"), format!("http://127.0.0.1:{}", node.port()));
    let mut backup = Command::new(binary());
    run(
        backup.args(["backup", "--server", &server, "--out"]).arg(&file).env("MUSTER_TOKEN", &admin.token),
        DEADLINE,
    );

    let leader = wait_for_leader(&cluster, 3);
    cluster.kill(leader);
    let survivor = cluster.node((leader + 1) % 3);
    assert_ne!(survivor.get("/nacos/v1/cs/configs?group=G&dataId=a").status, 200);
    approve_and_read(&UserSession { node: survivor, token }, id, &content);
    drop(cluster);

    let node = Node::with_data(with_rule(Config::new()), |data| {
        run(Command::new(binary()).arg("restore").arg(&file).arg("--data-dir").arg(data), DEADLINE);
    });
    assert_ne!(node.get("/nacos/v1/cs/configs?group=G&dataId=a").status, 200);
    let token = token_of(&log_in(&node, "bob", &format!("{MARKER}-bob")));
    approve_and_read(&UserSession { node: &node, token }, id, &content);
}

#[test]
#[ignore = "needs the last release, which `tests/run upgrade` builds"]
fn proposals_work_throughout_a_rolling_upgrade() {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let release = std::env::var("MUSTER_RELEASE_BIN").expect("run by tests/run upgrade");
    let mut cluster =
        Cluster::start_with(3, |config| with_rule(config).with_program(Some((&release).into())));
    bootstrap_admin(cluster.node(0));
    let (ann, bob) = author_and_approver(&UserSession::admin(cluster.node(0)));
    let mut waiting = propose(&ann, "a", "0");
    let tokens = [ann.token, bob.token];
    for upgraded in 0..3 {
        cluster.upgrade(upgraded);
        cluster.wait_all_ready();
        wait_for_leader(&cluster, 3);
        let [ann, bob] = tokens.clone().map(|token| UserSession { node: cluster.node(upgraded), token });
        approve_and_read(&bob, &waiting, &upgraded.to_string());
        propose(&ann, "a", "replaced");
        waiting = propose(&ann, "a", &(upgraded + 1).to_string());
        let other = UserSession { node: cluster.node((upgraded + 1) % 3), token: bob.token.clone() };
        assert_eq!(other.data(&format!("{RELEASE}?groupName=G&dataId=a"))["release"]["id"], waiting);
        let content = upgraded.to_string();
        let edits = ["b", "c"]
            .map(|name| json!({"action": "publish", "groupName": "G", "dataId": name, "content": content}));
        let several = post_json(&ann, CHANGE, &json!({"edits": edits, "propose": true}));
        bob.send("PUT", &format!("{RELEASE}?id={}", several.data()["proposal"].as_str().expect("an id")))
            .data();
    }
}
