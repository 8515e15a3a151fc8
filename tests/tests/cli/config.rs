//! `muster config` against a running node.

use super::DEADLINE;
use muster_tests::node::binary;
use muster_tests::process::Process;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, Request, eventually};
use serde_json::Value;
use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::process::Command;

/// Runs `muster config` with the given arguments. Returns whether it succeeded, and its output.
pub(super) fn config(node: &Node, args: &[&str]) -> (bool, String) {
    let server = format!("http://127.0.0.1:{}/nacos", node.port());
    let mut command = Command::new(binary());
    let mut process = Process::start(command.arg("config").args(args).args(["--server", &server]), None);
    let (status, output) = process.finish(DEADLINE);
    (status.success(), output)
}

#[track_caller]
pub(super) fn config_ok(node: &Node, args: &[&str]) -> String {
    let (succeeded, output) = config(node, args);
    assert!(succeeded, "{args:?}: {output}");
    output
}

/// Returns the current configuration without its id and timestamps.
fn config_detail(node: &Node) -> Value {
    let mut config = node.get("/nacos/v3/admin/cs/config?dataId=app.yaml&groupName=DEFAULT_GROUP").data();
    for volatile in ["id", "createTime", "modifyTime"] {
        config[volatile].take();
    }
    config
}

/// Returns the id of the latest history entry.
fn latest_history_id(node: &Node) -> String {
    let records: Value =
        serde_json::from_str(&config_ok(node, &["history", "app.yaml", "-o", "json"])).expect("JSON");
    records[0]["id"].as_str().expect("a number").to_owned()
}

#[test]
fn rollback_restores_content_and_metadata() {
    let node = Node::start();
    let first = "dataId=app.yaml&group=DEFAULT_GROUP&content=a:%201&type=yaml&appName=shop&config_tags=x,y&desc=first&encryptedDataKey=key";
    node.http().send(&Request::new("POST", "/nacos/v1/cs/configs").form(first)).is(200, "true");
    let before = config_detail(&node);
    assert_eq!((&before["encryptedDataKey"], &before["configTags"]), (&"key".into(), &"x,y".into()));

    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), "a: 2").expect("written");
    let path = file.path().to_str().expect("a path");
    config_ok(&node, &["set", "app.yaml", path, "--tags", "z"]);
    assert_eq!(config_ok(&node, &["get", "app.yaml"]).trim(), "a: 2");
    assert!(config_ok(&node, &["list", "app*", "--containing", "2"]).contains("app.yaml"));
    assert!(!config_ok(&node, &["list", "app*", "--containing", "9"]).contains("app.yaml"));
    let (succeeded, output) =
        config(&node, &["set", "app.yaml", path, "--cas", "0cc175b9c0f1b6a831c399e269772661"]);
    assert!(
        !succeeded && output.contains("md5 may have changed") && !output.contains("unexpected"),
        "{output}"
    );

    config_ok(&node, &["rollback", "app.yaml", &latest_history_id(&node)]);
    assert_eq!(config_detail(&node), before);
    let audit = node.get("/nacos/v3/admin/muster/audit?name=app.yaml").data();
    assert_eq!([&audit[0]["note"], &audit[1]["note"]], ["rollback", ""], "{audit}");
    config_ok(&node, &["delete", "app.yaml"]);
    assert!(!config(&node, &["get", "app.yaml"]).0);
    config_ok(&node, &["rollback", "app.yaml", &latest_history_id(&node)]);
    assert_eq!(config_detail(&node), before);
}

#[test]
fn history_shows_each_change_with_the_md5_before_and_after() {
    const A: &str = "0cc175b9c0f1b6a831c399e269772661";
    const B: &str = "92eb5ffee6ae2fec3ad71c777531578f";
    const C: &str = "4a8a08f09d37b73795649038408b5f33";
    let node = Node::start();
    let publish = |rest: &str| {
        node.post(format!("/nacos/v1/cs/configs?dataId=app.yaml&group=DEFAULT_GROUP&content={rest}"))
            .is(200, "true");
    };
    ["a", "b"].into_iter().for_each(publish);
    config_ok(&node, &["delete", "app.yaml"]);
    ["c", "b&tag=x", "a"].into_iter().for_each(publish);

    let output = config_ok(&node, &["history", "app.yaml"]);
    let cells = |line: &str| {
        let cells: Vec<_> = line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect();
        [cells[1], cells[5], cells[6]].map(str::to_owned)
    };
    let expected = [
        ["ACTION", "MD5 BEFORE", "MD5 AFTER"],
        ["updated", C, A],
        ["created beta", "-", B],
        ["created", "-", C],
        ["deleted", B, "-"],
        ["updated", A, B],
        ["created", "-", A],
    ];
    assert_eq!(output.lines().map(cells).collect::<Vec<_>>(), expected, "{output}");
    assert!(output.starts_with("ID "), "{output}");
}

#[test]
fn a_deleted_configuration_is_found_and_restored_with_a_comment() {
    let node = Node::start();
    let form = "dataId=app.yaml&group=DEFAULT_GROUP&content=a:%201&appName=shop&config_tags=x,y&desc=first";
    node.http().send(&Request::new("POST", "/nacos/v1/cs/configs").form(form)).is(200, "true");
    let file = node.directory().join("app.yaml");
    std::fs::write(&file, "a: 2").expect("written");
    config_ok(&node, &["set", "app.yaml", file.to_str().expect("a path"), "--comment", "\u{6269}\u{5bb9}"]);
    let before = config_detail(&node);
    let assert_filters = |list: &[&str]| {
        for (flag, own, other) in
            [("--app", "shop", "s"), ("--tag", "y", "z"), ("--type", "yml", "json"), ("-g", "DEF*", "DEF")]
        {
            let is_listed = |value| config_ok(&node, &[list, &[flag, value]].concat()).contains("app.yaml");
            assert!(is_listed(own) && !is_listed(other), "{list:?} {flag}");
        }
    };
    assert_filters(&["list"]);
    config_ok(&node, &["delete", "app.yaml"]);
    assert_filters(&["list", "--deleted", "app*"]);

    let deleted = config_ok(&node, &["list", "--deleted"]);
    let id = deleted.split_whitespace().last().expect("an ID");
    config_ok(&node, &["rollback", "app.yaml", id, "--comment", "Still in use"]);
    assert_eq!(config_detail(&node), before);
    assert_eq!(config_ok(&node, &["list", "--deleted", "-o", "json"]).trim(), "[]");
    let history = config_ok(&node, &["history", "app.yaml"]);
    let lines: Vec<_> = history.lines().collect();
    assert!(lines[1].ends_with("Still in use") && lines[3].ends_with("\u{6269}\u{5bb9}"), "{history}");
    assert!(
        config_ok(&node, &["history", "app.yaml", "-o", "json"]).contains(r#""comment": "Still in use""#)
    );
}

#[test]
fn rollback_of_a_creation_deletes_only_what_has_not_changed_since() {
    let node = Node::start();
    let publish = |text: &str| {
        node.post(format!("/nacos/v1/cs/configs?dataId=app.yaml&group=DEFAULT_GROUP&content={text}"))
            .is(200, "true");
        latest_history_id(&node)
    };
    let [first, second, third] = ["one", "two", "three"].map(publish);
    let (succeeded, output) = config(&node, &["rollback", "app.yaml", &first]);
    assert!(!succeeded && output.contains(&format!("roll back change {second};")), "{output}");
    assert_eq!(config_detail(&node)["content"], "three");
    let output = config_ok(&node, &["rollback", "app.yaml", &second]);
    assert!(output.contains("Restored") && output.contains("if this removes a key"), "{output}");
    for part in [format!("  change {third}, "), format!("This also undid the later change {third}.")] {
        assert!(output.contains(&part), "{part:?} in {output}");
    }
    assert_eq!(config_detail(&node)["content"], "one");
    let undoes_more = |id: &str| config_ok(&node, &["rollback", "app.yaml", id]).contains("later change");
    assert!(!undoes_more(&second), "a repetition undoes nothing");
    assert!(!undoes_more(&publish("four")));

    assert!(config_ok(&node, &["delete", "app.yaml"]).contains("Deleted"));
    let output = config_ok(&node, &["rollback", "app.yaml", &publish("new")]);
    assert!(output.contains("Deleted") && output.contains("keep its values"), "{output}");
    assert!(config_ok(&node, &["delete", "app.yaml"]).contains("Nothing to delete"));
}

#[test]
fn set_reads_utf16_keeps_description_and_reports_target_clients() {
    let (node, file) = (Node::start(), tempfile::NamedTempFile::new().expect("a file"));
    let path = file.path().to_str().expect("a path");
    let utf16: Vec<u8> = "\u{feff}a: \u{5f20}".encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(path, "a: 1").expect("written");
    config_ok(&node, &["set", "app.yaml", path, "--description", "orders"]);
    let output = config_ok(&node, &["set", "app.yaml", path, "--for-ips", "127.0.0.7\u{ff0c}127.0.0.8"]);
    assert!(output.contains("for clients at 127.0.0.7,127.0.0.8."), "{output}");
    std::fs::write(path, utf16).expect("written");
    assert!(config_ok(&node, &["set", "app.yaml", path]).contains("for all clients"));
    let found = config_detail(&node);
    assert_eq!([&found["content"], &found["desc"]], ["a: \u{5f20}", "orders"]);
}

#[test]
fn long_lists_are_not_truncated() {
    let (node, count) = (Node::start(), 520);
    for number in 0..count {
        for name in [format!("app-{number}"), "busy".to_owned()] {
            let form = format!("dataId={name}&group=DEFAULT_GROUP&content=<{number}>");
            node.http().send(&Request::new("POST", "/nacos/v1/cs/configs").form(&form)).is(200, "true");
        }
    }
    let list_json =
        |args: &[&str]| -> Vec<Value> { serde_json::from_str(&config_ok(&node, args)).expect("JSON") };
    assert_eq!(list_json(&["list", "app-*", "-o", "json"]).len(), count);
    assert_eq!(
        list_json(&["history", "busy", "-o", "json"]).len(),
        count,
        "history has more than one page of 500"
    );
    let found = list_json(&["list", "app-*", "--containing", "19>", "-o", "json"]);
    let names: Vec<_> = found.iter().map(|item| item["dataId"].clone()).collect();
    assert_eq!(names, ["app-19", "app-119", "app-219", "app-319", "app-419", "app-519"]);
    // The request of the Python SDK's `get_configs`, which never fetches a second page.
    let page = node.get("/nacos/v1/cs/configs?search=accurate&dataId=&group=&pageNo=1&pageSize=1000").json();
    assert_eq!(page["pageItems"].as_array().map(Vec::len), Some(count + 1));
}

#[test]
fn search_diff_export_and_import() {
    let (node, dir) = (Node::start(), tempfile::tempdir().expect("a directory"));
    let path = |name: &str| dir.path().join(name).to_str().expect("a path").to_owned();
    std::fs::write(path("one"), "a: 1\nport: 8080\n").expect("written");
    std::fs::write(path("two"), "a: 2\nport: 8080\n").expect("written");
    config_ok(&node, &["set", "app.yaml", &path("one")]);
    config_ok(&node, &["set", "app.yaml", &path("two")]);
    assert!(config_ok(&node, &["search", "8080"]).contains("DEFAULT_GROUP/app.yaml:2:port: 8080"));
    config_ok(&node, &["set", "app.yaml", &path("one"), "--for-labels", "region=eu"]);
    let (same, output) = config(&node, &["diff", "app.yaml"]);
    assert!(!same && output.contains("-a: 1\n+a: 2\n port: 8080"), "{output}");
    config_ok(&node, &["diff", "app.yaml", "--file", &path("two")]);
    assert!(config_ok(&node, &["list", "-o", "yaml"]).contains("dataId: app.yaml"));

    config_ok(&node, &["export", &path("all.zip")]);
    let dry = config_ok(&node, &["import", &path("all.zip"), "--policy", "overwrite", "--dry-run"]);
    assert!(dry.contains("Would publish 1 configuration."), "{dry}");
    let (succeeded, output) = config(&node, &["import", &path("all.zip")]);
    assert!(
        !succeeded
            && output.contains("already exists: DEFAULT_GROUP/app.yaml")
            && output.contains("--policy"),
        "{output}"
    );
    config_ok(&node, &["delete", "app.yaml"]);
    config_ok(&node, &["import", &path("all.zip")]);
    assert_eq!(config_ok(&node, &["get", "app.yaml"]).trim(), "a: 2\nport: 8080");

    let (succeeded, output) =
        config(&node, &["diff", "app.yaml", "--file", &path("two"), "--namespace", "a b"]);
    assert!(
        !succeeded && output.contains("not allowed"),
        "a failed request must not count as empty content: {output}"
    );
}

/// Runs `config set` with a file that has `content`.
fn set(node: &Node, name: &str, content: &str, flags: &[&str]) -> (bool, String) {
    let file = node.directory().join("content");
    std::fs::write(&file, content).expect("written");
    config(node, &[&["set", name, file.to_str().expect("a path")], flags].concat())
}

#[test]
fn a_syntax_error_replaces_a_valid_content_only_by_force() {
    let node = Node::with(Config::new().append("[[config.rule]]\ndata-id = 'template.*'\nsyntax = 'off'\n"));
    let assert_set = |name, content, flags: &[&str], succeeds: bool, part: &str| {
        let (succeeded, output) = set(&node, name, content, flags);
        assert!(succeeded == succeeds && output.contains(part), "{name} {flags:?}: {output}");
    };
    let warning = "has a syntax error: line";
    assert_set("a.yaml", "a: [", &[], true, warning);
    assert_set("a.yaml", "b: [", &[], true, warning);
    assert_set("a.yaml", "a: 1", &[], true, "Published");
    for flags in [&[][..], &["--comment", "why"], &["--for-tag", "canary"], &["--type", "text"]] {
        assert_set("a.yaml", "a: [", flags, false, "pass --force");
    }
    assert_eq!(config_ok(&node, &["get", "a.yaml"]).trim(), "a: 1");
    assert_set("a.yaml", "a: [", &["--force"], true, warning);

    assert_set("typed", "a: 1", &["--type", "yaml"], true, "Published");
    assert_set("typed", "a: [", &[], false, "not valid yaml");
    assert_set("typed", "{", &["--type", "json"], false, "not valid json");
    let form = "dataId=typed&group=DEFAULT_GROUP&content=a:%20[";
    node.http().send(&Request::new("POST", "/nacos/v1/cs/configs").form(form)).is(200, "true");

    assert_set("template.yaml", "a: 1", &[], true, "Published");
    assert_set("template.yaml", "a: @a@", &[], true, "Published");
}

#[test]
fn a_content_that_loses_a_key_is_published_with_a_warning() {
    let node = Node::with(Config::new().text("config", "syntax", "refuse"));
    let (succeeded, output) = set(&node, "a.yaml", "cache:\n\u{a0}\u{a0}ttl: 30\n", &[]);
    assert!(succeeded && output.contains("line 2: a no-break or full-width space"), "{output}");
    assert!(config_ok(&node, &["check", "a.yaml"]).contains("a.yaml:2: warning: a no-break"));
}

#[test]
fn blank_options_and_unknown_types_are_rejected() {
    let (node, file) = (Node::start(), tempfile::NamedTempFile::new().expect("a file"));
    std::fs::write(file.path(), "a: 1").expect("written");
    let path = file.path().to_str().expect("a path");
    config_ok(&node, &["set", "app.yaml", path, "--type", "yml"]);
    let before = config_detail(&node);
    assert_eq!(before["type"], "yaml");
    std::fs::write(file.path(), "a: 2").expect("written");
    for (args, reason) in [
        (["set", "app.yaml", path, "--for-ips=,"].as_slice(), "must not be blank"),
        (&["set", "app.yaml", path, "--for-tag="], "must not be blank"),
        (&["set", "app.yaml", path, "--for-labels= "], "must not be blank"),
        (&["set", "app.yaml", path, "--cas="], "must not be blank"),
        (&["set", "app.yaml", path, "--for-ips=127.0.0.7:8080"], "not a client's IP address"),
        (&["delete", "app.yaml", "--beta="], "must not be blank"),
        (&["delete", "app.yaml", "--beta=bta"], "has no beta release bta"),
        (&["set", "app.yaml", path, "--type=ini"], "expected text, properties"),
    ] {
        let (succeeded, output) = config(&node, args);
        assert!(!succeeded && output.contains(reason), "{args:?}: {output}");
    }
    assert_eq!(config_detail(&node), before);
}

#[test]
fn stopping_a_beta_warns_of_the_keys_that_it_added() {
    let node = Node::start();
    node.post("/nacos/v1/cs/configs?dataId=app.yaml&group=DEFAULT_GROUP&content=a&tag=blue").has(200, "true");
    let output = config_ok(&node, &["delete", "app.yaml", "--beta=tag_blue"]);
    assert!(output.contains("if this removes a key"), "{output}");
}

#[test]
fn listen_writes_changes_to_a_file() {
    let (node, dir) = (Node::start(), tempfile::tempdir().expect("a directory"));
    let (source, copy) = (dir.path().join("source"), dir.path().join("copy"));
    let [source, copy] = [&source, &copy].map(|path| path.to_str().expect("a path"));
    std::os::unix::fs::symlink("target", copy).expect("a link");
    std::fs::write(copy, "a: 0").expect("written");
    std::fs::set_permissions(copy, Permissions::from_mode(0o644)).expect("a mode");
    let server = format!("http://127.0.0.1:{}/nacos", node.port());
    let args = ["config", "listen", "app.yaml", "--to", copy, "--once", "--server", &server];
    let mut listener = Process::start(Command::new(binary()).args(args), None);
    eventually(DEADLINE, || {
        let path = "/nacos/v3/admin/cs/config/listener?dataId=app.yaml&groupName=DEFAULT_GROUP";
        let listening = node.get(path).data()["listenersStatus"].clone();
        ensure(listening.as_object().is_some_and(|all| !all.is_empty()), || listening.to_string())
    });
    std::fs::write(source, "a: 1").expect("written");
    config_ok(&node, &["set", "app.yaml", source]);
    let (status, output) = listener.finish(DEADLINE);
    assert!(status.success() && output.contains("app.yaml does not exist"), "{output}");
    assert_eq!(std::fs::read_to_string(copy).expect("a copy"), "a: 1");
    assert_eq!(std::fs::metadata(copy).expect("a copy").mode() & 0o777, 0o644, "the file mode is preserved");
    assert!(std::path::Path::new(copy).is_symlink(), "the link stays");
}

#[test]
fn quota_can_be_shown_and_set() {
    let node = Node::start();
    let quota = |args: &[&str]| {
        let output = config_ok(&node, &[&["quota"], args].concat());
        output.lines().last().map(|line| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    };
    let row = |args: [&str; 3]| Some(args.map(str::to_owned).to_vec());
    assert_eq!(quota(&["-n", "dev"]), row(["0", "any", "any"]));
    assert_eq!(quota(&["-n", "dev", "--max-count", "0", "--max-size", "4"]), row(["0", "any", "4"]));
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), "a: 22").expect("written");
    let path = file.path().to_str().expect("a path");
    let (succeeded, output) = config(&node, &["set", "app.yaml", path, "-n", "dev"]);
    assert!(!succeeded && output.contains("content of 5 bytes exceeds the quota of 4 bytes"), "{output}");
    assert_eq!(quota(&["--max-count", "7"]), row(["0", "7", "any"]), "the cluster-wide quota");
}
