//! `muster config` against a running node.

use super::DEADLINE;
use muster_tests::node::binary;
use muster_tests::process::Process;
use muster_tests::wait::hold;
use muster_tests::{Node, Request, eventually};
use serde_json::Value;
use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::process::Command;

/// Runs `muster config` with the given arguments. Returns whether it succeeded, and its output.
pub(super) fn config(node: &Node, words: &[&str]) -> (bool, String) {
    let server = format!("http://127.0.0.1:{}/nacos", node.port());
    let mut command = Command::new(binary());
    let mut process = Process::start(command.arg("config").args(words).args(["--server", &server]), None);
    let (status, said) = process.finish(DEADLINE);
    (status.success(), said)
}

#[track_caller]
pub(super) fn done(node: &Node, words: &[&str]) -> String {
    let (good, said) = config(node, words);
    assert!(good, "{words:?}: {said}");
    said
}

/// Returns the current configuration without its id and timestamps.
fn detail(node: &Node) -> Value {
    let mut found = node.get("/nacos/v3/admin/cs/config?dataId=app.yaml&groupName=DEFAULT_GROUP").data();
    for changing in ["id", "createTime", "modifyTime"] {
        found[changing].take();
    }
    found
}

/// Returns the id of the latest history entry.
fn newest(node: &Node) -> String {
    let records: Value = serde_json::from_str(&done(node, &["history", "app.yaml", "--json"])).expect("JSON");
    records[0]["id"].as_str().expect("a number").to_owned()
}

#[test]
fn a_change_is_seen_and_taken_back_with_all_that_was_said() {
    let node = Node::start();
    let first = "dataId=app.yaml&group=DEFAULT_GROUP&content=a:%201&type=yaml&appName=shop&config_tags=x,y&desc=first&encryptedDataKey=key";
    node.http().send(&Request::new("POST", "/nacos/v1/cs/configs").form(first)).is(200, "true");
    let before = detail(&node);
    assert_eq!((&before["encryptedDataKey"], &before["configTags"]), (&"key".into(), &"x,y".into()));

    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), "a: 2").expect("written");
    let path = file.path().to_str().expect("a path");
    done(&node, &["set", "app.yaml", path, "--tags", "z"]);
    assert_eq!(done(&node, &["get", "app.yaml"]).trim(), "a: 2");
    assert!(done(&node, &["list", "app*", "--containing", "2"]).contains("app.yaml"));
    assert!(!done(&node, &["list", "app*", "--containing", "9"]).contains("app.yaml"));
    let (good, said) = config(&node, &["set", "app.yaml", path, "--cas", "0cc175b9c0f1b6a831c399e269772661"]);
    assert!(!good && said.contains("md5 may have changed"), "{said}");

    done(&node, &["rollback", "app.yaml", &newest(&node)]);
    assert_eq!(detail(&node), before);
    done(&node, &["delete", "app.yaml"]);
    assert!(!config(&node, &["get", "app.yaml"]).0);
    done(&node, &["rollback", "app.yaml", &newest(&node)]);
    assert_eq!(detail(&node), before);
}

#[test]
fn rollback_of_a_creation_deletes_only_what_has_not_changed_since() {
    let node = Node::start();
    let publish = |text: &str| {
        node.post(format!("/nacos/v1/cs/configs?dataId=app.yaml&group=DEFAULT_GROUP&content={text}"))
            .is(200, "true");
        newest(&node)
    };
    let [first, second, _] = ["one", "two", "three"].map(publish);
    let (good, said) = config(&node, &["rollback", "app.yaml", &first]);
    assert!(!good && said.contains(&format!("roll back change {second};")), "{said}");
    assert_eq!(detail(&node)["content"], "three");
    assert!(done(&node, &["rollback", "app.yaml", &second]).contains("Restored"));
    assert_eq!(detail(&node)["content"], "one");

    assert!(done(&node, &["delete", "app.yaml"]).contains("Deleted"));
    assert!(done(&node, &["rollback", "app.yaml", &publish("new")]).contains("Deleted"));
    assert!(done(&node, &["delete", "app.yaml"]).contains("Nothing to delete"));
}

#[test]
fn set_reads_utf16_keeps_the_description_and_says_whom_it_published_for() {
    let (node, file) = (Node::start(), tempfile::NamedTempFile::new().expect("a file"));
    let path = file.path().to_str().expect("a path");
    let utf16: Vec<u8> = "\u{feff}a: \u{5f20}".encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(path, "a: 1").expect("written");
    done(&node, &["set", "app.yaml", path, "--description", "orders"]);
    let said = done(&node, &["set", "app.yaml", path, "--for-ips", "127.0.0.7\u{ff0c}127.0.0.8"]);
    assert!(said.contains("for clients at 127.0.0.7,127.0.0.8."), "{said}");
    std::fs::write(path, utf16).expect("written");
    assert!(done(&node, &["set", "app.yaml", path]).contains("for all clients"));
    let found = detail(&node);
    assert_eq!([&found["content"], &found["desc"]], ["a: \u{5f20}", "orders"]);

    node.post("/nacos/v1/console/namespaces?customNamespaceId=id-7&namespaceName=test").is(200, "true");
    let (good, said) = config(&node, &["set", "app.yaml", path, "-n", "test"]);
    assert!(!good && said.contains("--namespace \"id-7\""), "{said}");
}

#[test]
fn long_lists_are_whole() {
    let (node, count) = (Node::start(), 520);
    for number in 0..count {
        for name in [format!("app-{number}"), "busy".to_owned()] {
            let form = format!("dataId={name}&group=DEFAULT_GROUP&content=<{number}>");
            node.http().send(&Request::new("POST", "/nacos/v1/cs/configs").form(&form)).is(200, "true");
        }
    }
    let listed = |words: &[&str]| -> Vec<Value> { serde_json::from_str(&done(&node, words)).expect("JSON") };
    assert_eq!(listed(&["list", "app-*", "--json"]).len(), count);
    assert_eq!(listed(&["history", "busy", "--json"]).len(), count, "its pages have 500");
    let found = listed(&["list", "app-*", "--containing", "19>", "--json"]);
    let names: Vec<_> = found.iter().map(|item| item["dataId"].clone()).collect();
    assert_eq!(names, ["app-19", "app-119", "app-219", "app-319", "app-419", "app-519"]);
    // The request of the Python SDK's `get_configs`, which never fetches a second page.
    let page = node.get("/nacos/v1/cs/configs?search=accurate&dataId=&group=&pageNo=1&pageSize=1000").json();
    assert_eq!(page["pageItems"].as_array().map(Vec::len), Some(count + 1));
}

#[test]
fn texts_are_searched_compared_and_carried_elsewhere() {
    let (node, folder) = (Node::start(), tempfile::tempdir().expect("a folder"));
    let path = |name: &str| folder.path().join(name).to_str().expect("a path").to_owned();
    std::fs::write(path("one"), "a: 1\nport: 8080\n").expect("written");
    std::fs::write(path("two"), "a: 2\nport: 8080\n").expect("written");
    done(&node, &["set", "app.yaml", &path("one")]);
    done(&node, &["set", "app.yaml", &path("two")]);
    assert!(done(&node, &["search", "8080"]).contains("DEFAULT_GROUP/app.yaml:2:port: 8080"));
    done(&node, &["set", "app.yaml", &path("one"), "--for-labels", "region=eu"]);
    let (same, said) = config(&node, &["diff", "app.yaml"]);
    assert!(!same && said.contains("-a: 1\n+a: 2\n port: 8080"), "{said}");
    done(&node, &["diff", "app.yaml", "--file", &path("two")]);
    assert!(done(&node, &["list", "-o", "yaml"]).contains("dataId: app.yaml"));

    done(&node, &["export", &path("all.zip")]);
    let dry = done(&node, &["import", &path("all.zip"), "--policy", "overwrite", "--dry-run"]);
    assert!(dry.contains("to publish: 1"), "{dry}");
    let (good, said) = config(&node, &["import", &path("all.zip")]);
    assert!(
        !good && said.contains("already exists: DEFAULT_GROUP/app.yaml") && said.contains("--policy"),
        "{said}"
    );
    done(&node, &["delete", "app.yaml"]);
    done(&node, &["import", &path("all.zip")]);
    assert_eq!(done(&node, &["get", "app.yaml"]).trim(), "a: 2\nport: 8080");

    let (good, said) = config(&node, &["diff", "app.yaml", "--file", &path("two"), "--namespace", "a b"]);
    assert!(!good && said.contains("illegal"), "what cannot be asked is no empty text: {said}");

    std::fs::write(path("broken"), "a: [").expect("written");
    assert!(done(&node, &["set", "app.yaml", &path("broken")]).contains("has a syntax error: line"));
}

#[test]
fn a_blank_is_not_everybody_and_an_unknown_type_is_not_text() {
    let (node, file) = (Node::start(), tempfile::NamedTempFile::new().expect("a file"));
    std::fs::write(file.path(), "a: 1").expect("written");
    let path = file.path().to_str().expect("a path");
    done(&node, &["set", "app.yaml", path, "--type", "yml"]);
    let before = detail(&node);
    assert_eq!(before["type"], "yaml");
    std::fs::write(file.path(), "a: 2").expect("written");
    for (words, why) in [
        (["set", "app.yaml", path, "--for-ips=,"].as_slice(), "must not be blank"),
        (&["set", "app.yaml", path, "--for-tag="], "must not be blank"),
        (&["set", "app.yaml", path, "--for-labels= "], "must not be blank"),
        (&["set", "app.yaml", path, "--cas="], "must not be blank"),
        (&["set", "app.yaml", path, "--for-ips=127.0.0.7:8080"], "not a client's IP address"),
        (&["delete", "app.yaml", "--gray="], "must not be blank"),
        (&["delete", "app.yaml", "--gray=bta"], "has no beta release bta"),
        (&["set", "app.yaml", path, "--type=ini"], "expected text, properties"),
    ] {
        let (good, said) = config(&node, words);
        assert!(!good && said.contains(why), "{words:?}: {said}");
    }
    assert_eq!(detail(&node), before);
}

#[test]
fn a_file_follows_a_configuration() {
    let (node, folder) = (Node::start(), tempfile::tempdir().expect("a folder"));
    let (source, copy) = (folder.path().join("source"), folder.path().join("copy"));
    let [source, copy] = [&source, &copy].map(|path| path.to_str().expect("a path"));
    std::os::unix::fs::symlink("target", copy).expect("a link");
    std::fs::write(copy, "a: 0").expect("written");
    std::fs::set_permissions(copy, Permissions::from_mode(0o644)).expect("a mode");
    let server = format!("http://127.0.0.1:{}/nacos", node.port());
    let words = ["config", "listen", "app.yaml", "--to", copy, "--once", "--server", &server];
    let mut listener = Process::start(Command::new(binary()).args(words), None);
    eventually(DEADLINE, || {
        let path = "/nacos/v3/admin/cs/config/listener?dataId=app.yaml&groupName=DEFAULT_GROUP";
        let listening = node.get(path).data()["listenersStatus"].clone();
        hold(listening.as_object().is_some_and(|all| !all.is_empty()), || listening.to_string())
    });
    std::fs::write(source, "a: 1").expect("written");
    done(&node, &["set", "app.yaml", source]);
    let (status, said) = listener.finish(DEADLINE);
    assert!(status.success() && said.contains("app.yaml does not exist"), "{said}");
    assert_eq!(std::fs::read_to_string(copy).expect("a copy"), "a: 1");
    assert_eq!(std::fs::metadata(copy).expect("a copy").mode() & 0o777, 0o644, "others still read it");
    assert!(std::path::Path::new(copy).is_symlink(), "the link stays");
}

#[test]
fn a_quota_is_shown_and_said() {
    let node = Node::start();
    let quota = |words: &[&str]| {
        let said = done(&node, &[&["quota"], words].concat());
        said.lines().last().map(|line| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    };
    let row = |words: [&str; 3]| Some(words.map(str::to_owned).to_vec());
    assert_eq!(quota(&["-n", "dev"]), row(["0", "any", "any"]));
    assert_eq!(quota(&["-n", "dev", "--most", "0", "--max-size", "4"]), row(["0", "any", "4"]));
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), "a: 22").expect("written");
    let path = file.path().to_str().expect("a path");
    let (good, said) = config(&node, &["set", "app.yaml", path, "-n", "dev"]);
    assert!(!good && said.contains("content of 5 bytes exceeds the quota of 4 bytes"), "{said}");
    assert_eq!(quota(&["--most", "7"]), row(["0", "7", "any"]), "of the cluster");
}
