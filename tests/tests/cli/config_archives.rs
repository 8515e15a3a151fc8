//! `muster config import` and `export` never report partial work as success.

use super::config::{config, config_ok};
use muster_tests::encryption::with_keys;
use muster_tests::{Config, Node, Request};
use serde_json::{Value, json};
use std::io::Write;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

/// Writes an archive into the node's directory and returns its path.
pub(super) fn write_archive(node: &Node, entries: &[(&str, &[u8])]) -> String {
    let path = node.directory().join("import.zip");
    let mut writer = ZipWriter::new(std::fs::File::create(&path).expect("a file"));
    for (name, content) in entries {
        writer.start_file(*name, SimpleFileOptions::default()).expect("an entry");
        writer.write_all(content).expect("written");
    }
    writer.finish().expect("finished");
    path.to_str().expect("a path").to_owned()
}

#[track_caller]
fn assert_fails(node: &Node, args: &[&str], reason: &str) {
    let (succeeded, output) = config(node, args);
    assert!(!succeeded && output.contains(reason), "{args:?}: {output}");
}

#[test]
fn syntax_error_rejects_the_whole_import_or_warns() {
    let rule = "[[config.rule]]\nnamespace = \"pub*\"\nsyntax = \"refuse\"\n";
    let node = Node::with(Config::new().append(rule));
    let path = write_archive(&node, &[("G/a.yml", b"a: 1"), ("G/b.yml", b"b: ["), ("G/c.yml", b"c: 1")]);
    assert_fails(&node, &["import", &path, "--dry-run"], "G/b.yml: ");
    assert_fails(&node, &["import", &path], "G/b.yml: ");
    assert!(!config_ok(&node, &["list"]).contains(".yml"));

    assert_fails(&node, &["import", &path, "-n", "dev"], "--create-namespace");
    let output = config_ok(&node, &["import", &path, "-n", "dev", "--create-namespace"]);
    assert!(
        output.contains("Published 3 configurations.") && output.contains("G/b.yml has a syntax error: line"),
        "{output}"
    );
}

#[test]
fn import_replaces_a_valid_content_by_a_broken_one_only_with_force() {
    let node = Node::start();
    config_ok(&node, &["import", &write_archive(&node, &[("G/a.yml", b"a: 1"), ("G/b.yml", b"b: 1")])]);
    let path = write_archive(&node, &[("G/a.yml", b"a: 2"), ("G/b.yml", b"b: [")]);
    let import = ["import", &path, "--policy", "overwrite"];
    let content = |name| config_ok(&node, &["get", name, "-g", "G"]);
    assert_fails(&node, &[&import[..], &["--dry-run"]].concat(), "G/b.yml: the content is not valid");
    assert_fails(&node, &import, "pass --force");
    assert_eq!([content("a.yml").trim(), content("b.yml").trim()], ["a: 1", "b: 1"]);

    config_ok(&node, &[&import[..], &["--force"]].concat());
    assert_eq!([content("a.yml").trim(), content("b.yml").trim()], ["a: 2", "b: ["]);

    // Only the stored type tells the format of this name.
    let typed = b"metadata:\n- {dataId: c, group: G, type: yaml}\n";
    config_ok(&node, &["import", &write_archive(&node, &[("G/c", b"c: 1"), (".metadata.yml", typed)])]);
    let path = write_archive(&node, &[("G/c", b"c: [")]);
    assert_fails(&node, &["import", &path, "--policy", "overwrite"], "pass --force");
    assert_fails(&node, &["check", "--all", "--group", "g"], "there is no configuration to check");
}

#[test]
fn import_fails_if_entries_are_omitted_unintentionally() {
    let node = Node::start();
    let path = write_archive(&node, &[("G/a.yml", b"a: 1"), ("G/b.yml", b"b: \xD5\xC5")]);
    assert_fails(&node, &["import", &path, "--dry-run"], "G/b.yml (the text is not UTF-8");
    assert_fails(&node, &["import", &path], "G/b.yml (the text is not UTF-8");

    let listed = b"metadata:\n- {dataId: a.yml, group: G, type: yaml}\n";
    let path = write_archive(&node, &[("G/a.yml", b"a: 1"), ("G/b.yml", b"b: 1"), (".metadata.yml", listed)]);
    assert_fails(&node, &["import", &path, "--policy", "skip"], "G/b.yml (.metadata.yml does not list it");

    let path = write_archive(
        &node,
        &[("shop/README.md", b"# Shop"), ("shop/G/a.yml", b"a: 2"), ("shop/H/c.yml", b"c: 1")],
    );
    assert_fails(&node, &["import", &path, "--group", "H"], "omit --group");
    let output = config_ok(&node, &["import", &path, "--policy", "skip"]);
    assert!(output.contains("Published 1 configuration.") && output.contains("skipped: G/a.yml"), "{output}");
    let all = config_ok(&node, &["list"]);
    assert!(all.contains("c.yml") && !all.contains("README"), "{all}");
}

#[test]
fn an_export_counts_its_configurations_and_fails_without_any() {
    let node = Node::start();
    config_ok(&node, &["import", &write_archive(&node, &[("G/a", b"x"), ("H/b", b"y")])]);
    let file = node.directory().join("export.zip");
    let path = file.to_str().expect("a path");
    assert_fails(&node, &["export", path, "-n", "prdo"], "has the ID prdo");
    assert_fails(&node, &["export", path, "-g", "OTHER"], "Nothing was exported");
    assert!(!file.exists());
    assert!(config_ok(&node, &["export", path, "-g", "*"]).contains("2 configurations"));
}

fn publish(node: &Node, fields: &str) {
    node.http()
        .send(&Request::new("POST", "/nacos/v3/admin/cs/config").form(format!("groupName=G&{fields}")))
        .data();
}

fn version(node: &Node, query: &str) -> Value {
    node.get(format!("/nacos/v3/admin/muster/config?groupName=G&{query}")).data()["versions"][0].take()
}

#[test]
fn beta_releases_are_named_by_an_export_and_keep_their_namespace() {
    let node = Node::start();
    publish(&node, "namespaceId=dev&dataId=only-beta&content=b&tag=canary");
    let namespace = "/nacos/v3/admin/core/namespace?namespaceId=dev";
    assert_eq!(node.get(namespace).data()["configCount"], 1);
    node.delete(namespace).has(400, "1 configuration (G/only-beta has only a beta release)");

    publish(&node, "namespaceId=dev&dataId=both&content=a");
    publish(&node, "namespaceId=dev&dataId=both&content=b&tag=canary");
    let archive = node.directory().join("export.zip");
    let export =
        |pattern| config_ok(&node, &["export", archive.to_str().expect("a path"), pattern, "-n", "dev"]);
    let output = export("*");
    for part in [
        "Exported 1 configuration",
        "not exported: 1 beta release of G/both",
        "not exported: G/only-beta, which has only 1 beta release",
    ] {
        assert!(output.contains(part), "{output}");
    }
    assert!(!export("bo*").contains("only-beta"));
}

#[test]
fn overwriting_changes_only_the_details_that_the_archive_has() {
    let node = Node::start();
    let details = |id: &str| {
        let found = version(&node, &format!("dataId={id}"));
        json!([found["description"], found["tags"], found["appName"]])
    };
    for id in ["bare", "listed"] {
        publish(&node, &format!("dataId={id}&content=old&desc=d1&configTags=t1&appName=a1"));
    }
    let listed = b"metadata:\n- {dataId: bare, group: G}\n\
                   - {dataId: listed, group: G, desc: d2, configTags: t2, appName: a2}\n";
    let path = write_archive(&node, &[("G/bare", b"new"), ("G/listed", b"new"), (".metadata.yml", listed)]);
    let preview = config_ok(&node, &["import", &path, "--policy", "overwrite", "--dry-run"]);
    assert_eq!(
        preview.lines().filter(|line| line.starts_with("G/")).collect::<Vec<_>>(),
        [
            r#"G/listed: changes the description from "d1" to "d2""#,
            r#"G/listed: changes the tags from "t1" to "t2""#,
            r#"G/listed: changes the application from "a1" to "a2""#,
        ]
    );
    config_ok(&node, &["import", &path, "--policy", "overwrite"]);
    assert_eq!(details("bare"), json!(["d1", ["t1"], "a1"]));
    assert_eq!(details("listed"), json!(["d2", ["t2"], "a2"]));
}

#[test]
fn an_exported_secret_is_encrypted_wherever_it_is_imported() {
    let node = Node::with(with_keys(Config::new(), &[1]).set("config.encryption", "match", "['prod:*:*']"));
    publish(&node, "namespaceId=prod&dataId=db&content=password");
    let archive = node.directory().join("export.zip");
    let archive = archive.to_str().expect("a path");
    config_ok(&node, &["export", archive, "-n", "prod", "--secrets", "include"]);
    config_ok(&node, &["import", archive]);
    assert_eq!(version(&node, "dataId=db")["secret"], true);
    assert_fails(&Node::start(), &["import", archive], "no key");
}
