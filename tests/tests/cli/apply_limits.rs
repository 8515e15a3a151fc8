//! A file that `muster apply` cannot apply whole fails its dry run, and changes nothing.

use super::naming::{exits, json, prints, unchecked, write};
use muster_tests::login::{UserSession, cli, start_with_auth};
use muster_tests::process::Process;
use muster_tests::{Config, Node};
use serde_json::json;

fn service(name: &str) -> String {
    format!("[[service]]\nname = '{name}'\n")
}

fn instance(address: &str) -> String {
    format!("[[service.instance]]\naddress = '{address}'\n")
}

fn check(cluster: &str, kind: &str) -> String {
    format!("[[service.check]]\ncluster = '{cluster}'\ntype = '{kind}'\n")
}

fn bindings(numbers: std::ops::Range<usize>) -> String {
    numbers.map(|number| format!("[[binding]]\nservice = 's{number}'\ntype = 'NONE'\n")).collect()
}

#[track_caller]
fn assert_refused(node: &Node, code: i32, file: &str, reason: &str) {
    write(node, file);
    prints(node, code, "apply services.toml --dry-run", reason);
    prints(node, code, "apply services.toml", reason);
}

#[test]
fn what_the_node_would_refuse_midway_is_refused_first() {
    let node = unchecked(
        Config::new()
            .set("naming", "max-services-per-namespace", "2")
            .set("naming", "max-persistent-instances-per-namespace", "2")
            .set("naming", "max-clusters-per-service", "1")
            .env("MUSTER_HEALTH__TARGETS", "127.0.0.0/24"),
    );
    let first = service("a") + &check("DEFAULT", "TCP") + &instance("127.0.0.5:1");
    let second = instance("127.0.0.5:2");
    let denied = instance("127.0.1.5:1");
    let long = format!("metadata.a = '{}'", "x".repeat(1_024));
    for (rest, reason) in [
        (service("c"), "max-services-per-namespace"),
        (second.clone() + &instance("127.0.0.5:3"), "max-persistent-instances-per-namespace"),
        (check("A", "TCP") + &check("B", "TCP"), "max-clusters-per-service"),
        (denied.clone(), "health.targets"),
        ("group = '\u{8ba2}'".into(), "relaxed-names"),
        ("metadata.muster.keep = 'yes'".into(), "must be true or false"),
        ("metadata.muster.facts = 'a b'".into(), "not the name of a fact"),
        (second.clone() + "metadata.preserved.instance.id.generator = 'x'", "id generator"),
        (second.clone() + &long, "must not exceed 1024"),
        (long, "must not exceed 1024"),
    ] {
        assert_refused(&node, 1, &format!("{first}{}{rest}", service("b")), reason);
    }
    assert_eq!(json(&node, "service list"), json!([]));

    // This reaches every limit, and its own check admits the address.
    let with_check = |kind| service("b") + &check("DEFAULT", kind) + &denied;
    write(&node, &(first + &with_check("NONE")));
    prints(&node, 0, "apply services.toml", "6 changes made");
    assert_refused(&node, 1, &with_check("TCP"), "health.targets");
    // Removals come last, so they make no room.
    assert_refused(&node, 1, &(service("a") + &with_check("NONE") + &second), "max-persistent-instances");
    prints(&node, 1, "apply services.toml --prune", "nothing was changed");
}

#[test]
fn every_changed_service_must_be_writable() {
    let node = start_with_auth(Config::new());
    let grants = [("public:*:naming/*", "r"), ("public:*:naming/a", "rw")];
    let user = UserSession::admin(&node).create_user("deployer", &grants);
    write(&node, &(service("a") + &service("b")));
    let mut command = cli(&node, &["apply", "services.toml", "--dry-run"]);
    command.env("MUSTER_TOKEN", &user.token).current_dir(node.directory());
    let (status, output) = Process::start(&mut command, None).finish(super::DEADLINE);
    assert!(status.code() == Some(1) && output.contains("cannot create service b"), "{output}");
}

#[test]
fn bindings_must_fit_beside_the_stored_ones() {
    let node = Node::start();
    assert_refused(&node, 2, &bindings(0..10_000), "declares 10000 bindings, but the limit is 256");
    write(&node, &bindings(0..1));
    exits(&node, 0, "apply services.toml");
    assert_refused(&node, 1, &bindings(1..257), "adds 256, but there is room for 255");
    write(&node, &bindings(0..256));
    prints(&node, 0, "apply services.toml --dry-run", "255 changes planned");
}

#[test]
fn errors_in_the_file_name_their_cause() {
    let node = Node::start();
    for (name, size) in [("large", 20_000), ("huge", 200_000)] {
        std::fs::write(node.directory().join(name), " ".repeat(size)).expect("written");
    }
    for (line, reason) in [
        ("script-file = 'large'", "script-file: the check is too large"),
        ("script-file = 'huge'", "huge: the check is too large"),
        (&format!("settings.script = '{}'", " ".repeat(20_000)), "settings: the check is too large"),
        ("namespace = ''", "namespace: must not be empty"),
        ("namespace = 'a b'", "namespace: must be an ID"),
        (&format!("namespace = '{}'", "x".repeat(65)), "namespace: must have at most 64 bytes"),
        (&format!("service = '{}'", "x".repeat(513)), "service: must have at most 512 bytes"),
        ("service = 'a,b'", "service: must be one name"),
    ] {
        assert_refused(&node, 2, &format!("[[binding]]\ntype = 'SCRIPT'\n{line}"), reason);
    }
    let reserved = service("a") + &instance("127.0.0.5:1") + "metadata.muster.warning = 'x'";
    assert_refused(&node, 2, &reserved, "is set by health checks");
    prints(&node, 2, "service check a SCRIPT --script huge", "the check is too large");
}
