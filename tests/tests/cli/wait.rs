//! `muster instance wait`, and the states that operators see during a deployment.

use super::DEADLINE;
use super::approval::muster;
use super::naming::{LASTING, exits, json, prints, start};
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::process::Process;
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};

fn quick() -> Config {
    Config::new().text("health", "first-delay", "0s").text("health", "first-spread", "0s")
}

#[track_caller]
pub(super) fn wait_for_output(command: &Process, text: &str) {
    eventually(DEADLINE, || ensure(command.log.text().contains(text), || command.log.text()));
}

#[test]
fn a_broken_release_fails_the_wait_and_replaces_nothing_until_it_passes() {
    let node = Node::with(quick());
    let targets = [200, 503].map(HttpTarget::open);
    let [old, new] = targets.each_ref().map(|target| format!("127.0.0.1:{}", target.port));
    exits(&node, 0, &format!("instance register web {old} {LASTING}"));
    let first = start(&node, &format!("instance wait web {old}"));
    wait_for_output(&first, "no check covers it");
    exits(&node, 0, "check bind HTTP path=/health -n public --readiness");
    wait_for_output(&first, "is ready");

    exits(&node, 0, &format!("instance register web {new} {LASTING}"));
    eventually(DEADLINE, || {
        let output = exits(&node, 1, &format!("instance wait web {new} --timeout 500ms"));
        ensure(output.contains("last verdict: failed") && output.contains("503"), || output)
    });
    prints(&node, 0, "instance list web", &format!("{new} DEFAULT held-back yes"));
    prints(&node, 0, "service list", "PENDING HELD-BACK STATE\nDEFAULT_GROUP web 2 1 0 1 1");
    let shown = json(&node, &format!("instance show web {new}"));
    assert_eq!([&shown["checkState"], &shown["health"]], ["pending", "held-back"]);
    assert!(!exits(&node, 0, "status").contains("web"));
    prints(&node, 1, &format!("instance drain {old}"), "other instances: 1 pending");

    exits(&node, 0, &format!("instance disable web {new}"));
    targets[1].set_status(200);
    let second = start(&node, &format!("instance wait web {new}"));
    wait_for_output(&second, "passes its check, but is disabled");
    exits(&node, 0, &format!("instance wait web {new} --allow-disabled"));
    exits(&node, 0, &format!("instance enable web {new}"));
    wait_for_output(&second, "is ready");
    exits(&node, 0, &format!("instance drain {old}"));
}

#[test]
fn a_wait_outlasts_a_restart_of_the_node() {
    let mut node = Node::with(quick());
    let target = HttpTarget::open(200);
    let instance = format!("db 127.0.0.1:{}", target.port);
    let wait = start(&node, &format!("instance wait {instance}"));
    wait_for_output(&wait, "it is not registered");
    node.kill();
    wait_for_output(&wait, "its state is not known");
    node.start_again();
    exits(&node, 0, &format!("instance register {instance}"));
    wait_for_output(&wait, "is ready");
}

#[test]
fn a_wait_needs_only_the_permission_to_read_its_service() {
    let node = start_with_auth(quick());
    let admin = UserSession::admin(&node);
    let target = HttpTarget::open(200);
    let instance = format!("db 127.0.0.1:{}", target.port);
    muster(&admin, 0, &format!("instance register {instance} -n prod"), "Registered");
    let dana = admin.create_user("dana", &[("prod:*:naming/db", "r")]);
    muster(&dana, 0, &format!("instance wait {instance} -n prod"), "is ready");
    muster(&dana, 1, &format!("instance wait {instance} --timeout 1h"), "lacks the permission");
}
