//! `muster config proposal`, and imports under an approval rule.

use super::DEADLINE;
use muster_tests::approval::{CHANGE, RELEASE, author_and_approver, post_json, propose, with_rule};
use muster_tests::encryption::{is_stored, with_keys};
use muster_tests::login::{UserSession, bootstrap_admin, start_with_auth};
use muster_tests::node::binary;
use muster_tests::process::{Process, wait_for_line};
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};
use serde_json::{Value, json};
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
        muster(&bob, 0, "config proposal list -A", &id);
        muster(&bob, 0, "config proposal show a -g G", &format!("+{content}"));
        muster(&ann, 1, &format!("config proposal approve a {id} -g G"), "your own proposal");
        muster(&bob, 0, &format!("config proposal approve a {id} -g G"), "Approved");
        muster(&bob, 0, "config get a -g G", content);
    }
    let changes = ann.data("/nacos/v3/admin/muster/config/history?groupName=G&dataId=a");
    let rollback = format!("config rollback a {} -g G", changes["items"][0]["id"].as_str().expect("an id"));
    muster(&ann, 1, &rollback, "need approval");
    let id = propose(&rollback);
    muster(&bob, 0, "config proposal show a -g G", "-pool: 2\n+pool: 1\n");
    muster(&bob, 0, &format!("config proposal reject a {id} -g G --reason later"), "Ended");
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
fn each_write_names_the_beta_release_that_stays() {
    let node = start_with_auth(with_rule(Config::new()));
    let admin = UserSession::admin(&node);
    let (ann, bob) = author_and_approver(&admin);
    let robot = admin.create_user("robot", &[("public:*:*", "rw")]);
    robot
        .send("POST", "/nacos/v3/admin/muster/config?groupName=G&dataId=a&content=beta&betaIps=127.0.0.9")
        .data();
    let id = propose(&ann, "a", "new");
    muster(&bob, 0, &format!("config proposal approve a {id} -g G"), "The beta release beta is in effect");
    let file = node.directory().join("a");
    std::fs::write(&file, "newer").expect("written");
    for line in [&format!("config set a -g G {}", file.display()), "config delete a -g G"] {
        muster(&bob, 1, line, "lacks the permission to write public:G:config/a:");
        muster(&robot, 0, line, "for all clients except those of the beta release beta.");
    }
}

/// Submits `edits` in the group `G`, and returns the id if it is a proposal.
#[track_caller]
fn submit(user: &UserSession<'_>, propose: bool, mut edits: Value) -> String {
    edits.as_array_mut().expect("a list").iter_mut().for_each(|edit| edit["groupName"] = "G".into());
    let submitted = post_json(user, CHANGE, &json!({"edits": edits, "propose": propose})).data();
    submitted["proposal"].as_str().unwrap_or_default().to_owned()
}

/// Returns the versions of the configuration `name`, without their authors and dates.
fn versions(user: &UserSession<'_>, name: &str) -> Vec<[Value; 7]> {
    let state = user.data(&format!("/nacos/v3/admin/muster/config?groupName=G&dataId={name}"));
    let fields = ["md5", "rule", "type", "appName", "description", "tags", "secret"];
    let versions = state["versions"].as_array().expect("a list").iter();
    versions.map(|version| fields.map(|field| version[field].clone())).collect()
}

#[test]
fn proposing_again_warns_of_a_fix_since_the_rejection() {
    let node = Node::with(with_rule(Config::new()));
    bootstrap_admin(&node);
    let robot = UserSession::admin(&node).create_user("robot", &[("public:*:*", "rw")]);
    let publish =
        |content| submit(&robot, false, json!([{"action": "publish", "dataId": "a", "content": content}]));
    publish("alpha\n");
    let id = propose(&robot, "a", "alpha\nown\n");
    muster(&robot, 0, &format!("config proposal reject a {id} -g G"), "Ended");
    let show = format!("config proposal show a {id} -g G");
    assert!(!muster(&robot, 0, &format!("{show} --content"), "own").contains("warning"));

    publish("fallback\n");
    muster(&robot, 0, &format!("{show} --content"), "has changed since this was proposed");
    assert_eq!(muster(&robot, 0, &format!("{show} --base"), "").trim_end(), "alpha");
    muster(&robot, 0, &show, " alpha\n+own\n");
    muster(&robot, 1, &format!("config proposal revert a {id} -g G"), "only an approved proposal");
}

#[test]
fn a_revert_undoes_every_kind_of_edit_but_no_later_change() {
    let node = start_with_auth(with_keys(with_rule(Config::new()), &[1]));
    let admin = UserSession::admin(&node);
    let (ann, bob) = author_and_approver(&admin);
    let robot = admin.create_user("robot", &[("public:*:*", "rw")]);
    let publish = |name, content| json!({"action": "publish", "dataId": name, "content": content});
    let rule = json!({"kind": "tag", "expression": "t"});
    let beta = |name| json!({"action": "publish", "dataId": name, "content": "beta", "rule": rule});
    let initial = json!([
        publish("a", "old\n"), publish("promoted", "1"), beta("promoted"),
        publish("stopped", "1"), beta("stopped"),
        {"action": "publish", "dataId": "described", "content": "1", "description": "old"},
        {"action": "publish", "dataId": "deleted", "content": "Plain-Text", "secret": true, "tags": ["x"]},
    ]);
    submit(&robot, false, initial);
    let state =
        || ["a", "promoted", "stopped", "described", "deleted", "created"].map(|name| versions(&bob, name));
    let before = state();
    let edits = json!([
        {"action": "publish", "dataId": "a", "content": "new\n", "type": "yaml", "appName": "shop"},
        {"action": "promote", "dataId": "promoted", "version": "tag_t"},
        {"action": "stop", "dataId": "stopped", "version": "tag_t"},
        {"action": "details", "dataId": "described", "description": "new"},
        {"action": "delete", "dataId": "deleted"},
        publish("created", "1"), beta("a"),
    ]);
    let id = submit(&ann, true, edits);
    muster(&bob, 0, &format!("config proposal approve a {id} -g G"), "Approved");
    let revert = format!("config proposal revert a {id} -g G");
    for (line, difference) in [
        (format!("config proposal show a {id} -g G"), "-old\n+new\n"),
        (format!("{revert} --dry-run"), "-new\n+old\n"),
    ] {
        assert!(!muster(&robot, 0, &line, difference).contains("Plain-Text"));
    }
    muster(&ann, 1, &revert, "need approval");
    let route = format!("{RELEASE}/revert?id={id}");
    assert_eq!(admin.create_user("eve", &[("public:G:config/a", "r")]).send("GET", &route).status, 404);

    let plan = bob.data(&route);
    let planned: Vec<_> = plan["edits"].as_array().expect("a list").iter().map(|one| &one["edit"]).collect();
    for name in ["created", "stopped"] {
        submit(&robot, false, json!([publish(name, "fix")]));
        muster(&robot, 1, &revert, &format!("later changes of public/G/{name}:"));
        assert_eq!(post_json(&robot, CHANGE, &json!({"edits": planned})).status, 409);
        submit(&robot, false, json!([publish(name, "1")]));
    }
    muster(&ann, 0, &format!("{revert} --propose undo"), "Proposed the revert with 8 edits");
    assert!(muster(&robot, 0, &revert, "Reverted").contains("if this removes a key"));
    assert_eq!(state(), before);
    assert!(!is_stored(&node.data(), "Plain-Text"));
}

#[test]
fn a_namespace_with_a_waiting_proposal_is_not_deleted() {
    let node = Node::start();
    bootstrap_admin(&node);
    let admin = UserSession::admin(&node);
    muster(&admin, 0, "namespace create dev", "Created");
    admin.send("POST", &format!("{RELEASE}?namespaceId=dev&groupName=G&dataId=a&content=1")).data();
    muster(&admin, 1, "namespace delete dev", "still has waiting proposals");
}
