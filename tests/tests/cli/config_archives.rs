//! `muster config import` and `export` never report partial work as success.

use super::config::{config, config_ok};
use muster_tests::{Config, Node};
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
