//! Commands that create an account succeed on a second run only if it is as they ask, and replace no credential.

use super::DEADLINE;
use muster_tests::login::{admin_password, start_with_auth};
use muster_tests::node::binary;
use muster_tests::process::Process;
use muster_tests::{Config, Node};
use std::process::Command;

/// Runs a shell command in the node's directory, and asserts its exit code and a part of its output.
#[track_caller]
fn shell(node: &Node, line: &str, code: i32, expected: &str) {
    let mut command = Command::new("bash");
    command.args(["-c", &format!(r#"muster() {{ "$MUSTER" "$@"; }}; {line}"#)]).current_dir(node.directory());
    command.env("MUSTER", binary()).env("MUSTER_SERVER", format!("http://{}", node.addr));
    command.env("XDG_CONFIG_HOME", node.directory());
    let (status, output) = Process::start(&mut command, None).finish(DEADLINE);
    assert!(status.code() == Some(code) && output.contains(expected), "{line}: {status}: {output}");
}

#[test]
fn existing_user_keeps_its_password() {
    let node = start_with_auth(Config::new());
    shell(&node, "muster access user add app <<< first-password", 0, "Created");
    shell(&node, "muster access user add app <<< second-password", 1, "Nothing was changed");
    shell(&node, "muster access user add app <<< first-password", 0, "has this password");

    shell(&node, &format!("muster access bootstrap <<< '{}'", admin_password()), 0, "has this password");
    shell(&node, "muster access bootstrap <<< second-password", 1, "already has an administrator");
    shell(&node, "muster access bootstrap app <<< first-password", 1, "app is not one");
}

#[test]
fn key_in_a_file_is_never_replaced_and_an_interrupted_one_is() {
    let node = start_with_auth(Config::new());
    let add = "muster access key add ci --allow 'node/*=r' --allow 'public:*:*=rw'";
    let whoami = |file: &str| format!("MUSTER_TOKEN=$(cat {file}) muster access whoami");
    shell(&node, &format!("{add} --out key && stat -c %a key && cp key first"), 0, "600");
    shell(&node, &format!("{add} --out key"), 0, "already exists, and is in key");
    for (options, expected) in [
        ("", "needs --out"),
        ("--out key --days 7", "another lifetime"),
        ("--out key --allow 'users/*=r'", "other permissions"),
        ("--out absent", "is not in absent"),
        ("--out /dev/null", "not a regular file"),
    ] {
        shell(&node, &format!("{add} {options}"), 1, expected);
    }
    shell(&node, "muster access key add other --allow 'node/*=r' --out key", 1, "key is not empty");
    shell(
        &node,
        &format!("muster access key add other --allow 'node/*=r' --out other && {add} --out other"),
        1,
        "is not in other",
    );
    shell(&node, &format!("cmp key first && {}", whoami("key")), 0, "key:ci");

    // What a run leaves if it is killed before the node's response arrives.
    shell(&node, "echo 'creating the API key ci was interrupted; repeat the command' > key", 0, "");
    shell(&node, &format!("{add} --out key && {}", whoami("key")), 0, "key:ci");
    shell(&node, &whoami("first"), 1, "");
}
