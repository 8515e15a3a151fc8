//! `muster config proposal`, and imports under an approval rule.

use super::DEADLINE;
use muster_tests::approval::{author_and_approver, with_rule};
use muster_tests::login::{UserSession, bootstrap_admin};
use muster_tests::node::binary;
use muster_tests::process::{Process, wait_for_line};
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};
use std::process::Command;

fn start(user: &UserSession<'_>, line: &str) -> Process {
    let mut command = Command::new(binary());
    command.args(line.split(' ')).args(["--server", &format!("http://127.0.0.1:{}", user.node.port())]);
    Process::start(command.env("MUSTER_TOKEN", &user.token), None)
}

/// Asserts that a command prints `text` and exits with `code`, and returns its output.
#[track_caller]
pub(super) fn muster(user: &UserSession<'_>, code: i32, line: &str, text: &str) -> String {
    let (status, output) = start(user, line).finish(DEADLINE);
    assert!(status.code() == Some(code) && output.contains(text), "{line}: {status} {output}");
    output
}

#[test]
fn a_change_and_its_rollback_are_proposed_shown_and_approved() {
    let node = Node::with(with_rule(Config::new()));
    bootstrap_admin(&node);
    let (ann, bob) = author_and_approver(&UserSession::admin(&node));
    let directory = tempfile::tempdir().expect("a directory");
    let (file, archive) = (directory.path().join("a"), directory.path().join("a.zip"));
    let set = format!("config set a -g G {}", file.display());
    let propose = |line: &str| {
        let output = muster(&ann, 0, &format!("{line} --propose larger"), "");
        output
            .split([' ', '.'])
            .find(|word| word.len() == 12 && u64::from_str_radix(word, 16).is_ok())
            .expect("an id")
            .to_owned()
    };
    for content in ["pool: 1\n", "pool: 2\n"] {
        std::fs::write(&file, content).expect("written");
        muster(&ann, 1, &set, "--propose");
        let id = propose(&set);
        muster(&bob, 0, "config release list -A", &id);
        muster(&bob, 0, "config release show a -g G", &format!("+{content}"));
        muster(&ann, 1, &format!("config release approve a {id} -g G"), "your own proposal");
        muster(&bob, 0, &format!("config release approve a {id} -g G"), "Approved");
        muster(&bob, 0, "config get a -g G", content);
    }
    let changes = ann.data("/nacos/v3/admin/muster/config/history?groupName=G&dataId=a");
    let rollback = format!("config rollback a {} -g G", changes["items"][0]["id"].as_str().expect("an id"));
    muster(&ann, 1, &rollback, "need approval");
    let id = propose(&rollback);
    muster(&bob, 0, "config release show a -g G", "-pool: 2\n+pool: 1\n");
    muster(&bob, 0, &format!("config release abort a {id} -g G --reason later"), "Ended");
    muster(&ann, 0, "config proposal show a -g G", "rejected by bob");
    assert_eq!(
        muster(&ann, 0, &format!("config proposal show a {id} -g G --content"), "").trim_end(),
        "pool: 1"
    );
    muster(
        &ann,
        0,
        &format!("config check a -g G --file {}", file.display()),
        "needs approval by the role role-of-bob",
    );

    muster(&ann, 0, &format!("config export {}", archive.display()), "");
    muster(&ann, 1, &format!("config import {} --policy overwrite", archive.display()), "need approval");
    let deletion = propose("config delete a -g G");
    muster(&bob, 0, "config proposal show a -g G", "delete G/a");
    muster(&bob, 0, &format!("config proposal approve a {deletion} -g G"), "Approved");
    muster(
        &ann,
        0,
        &format!("config import {} --propose again", archive.display()),
        "Proposed 1 configuration as",
    );
    muster(&bob, 0, "config proposal show a -g G", "+pool: 2");
}

#[test]
fn an_import_and_a_link_name_what_a_rule_refuses() {
    let (nacos, node) = (Node::start(), Node::with(with_rule(Config::new())));
    bootstrap_admin(&node);
    let admin = UserSession::admin(&node);
    let config =
        |group: &str, name: &str| format!("/nacos/v1/cs/configs?group={group}&dataId={name}&content=1");
    for group in ["G", "free"] {
        nacos.post(config(group, "first")).is(200, "true");
    }
    let import = format!("import http://127.0.0.1:{} --skip-users", nacos.port());
    assert!(muster(&admin, 1, &format!("{import} --apply"), "need approval").contains("G/first"));

    let link = start(&admin, &format!("{import} --follow --two-way --interval 100ms"));
    assert!(wait_for_line(&link.log, "incomplete", DEADLINE).contains("G/first"));
    nacos.delete(config("G", "first")).is(200, "true");
    wait_for_line(&link.log, "caught up", DEADLINE);
    nacos.post(config("G", "second")).is(200, "true");
    eventually(DEADLINE, || {
        let log = link.log.text();
        ensure(log.contains("public/G/second is not copied: its changes need approval"), || log)
    });
    muster(&admin, 1, "migration switch muster", "public/G/second differs");
    node.get(config("free", "first")).is(200, "1");
    assert_eq!(["first", "second"].map(|name| node.get(config("G", name)).status), [404, 404]);
}

#[test]
fn an_approval_names_the_beta_release_that_stays() {
    let node = Node::with(with_rule(Config::new()));
    bootstrap_admin(&node);
    let admin = UserSession::admin(&node);
    let (ann, bob) = author_and_approver(&admin);
    let robot = admin.create_user("robot", &[("public:*:*", "rw")]);
    robot
        .send("POST", "/nacos/v3/admin/muster/config?groupName=G&dataId=a&content=beta&betaIps=127.0.0.9")
        .data();
    let id = muster_tests::approval::propose(&ann, "a", "new");
    muster(&bob, 0, &format!("config release approve a {id} -g G"), "The beta release beta is in effect");
}
