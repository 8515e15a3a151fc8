//! `muster config import` and `export` never report partial work as success.

use super::config::{config, done};
use muster_tests::{Config, Node};
use std::io::Write;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

/// Writes an archive into the node's directory and returns its path.
fn archive(node: &Node, entries: &[(&str, &[u8])]) -> String {
    let path = node.folder().join("import.zip");
    let mut writer = ZipWriter::new(std::fs::File::create(&path).expect("a file"));
    for (name, content) in entries {
        writer.start_file(*name, SimpleFileOptions::default()).expect("an entry");
        writer.write_all(content).expect("written");
    }
    writer.finish().expect("finished");
    path.to_str().expect("a path").to_owned()
}

#[track_caller]
fn fails(node: &Node, words: &[&str], reason: &str) {
    let (good, output) = config(node, words);
    assert!(!good && output.contains(reason), "{words:?}: {output}");
}

#[test]
fn a_syntax_error_refuses_the_whole_import_or_is_a_warning() {
    let rule = "[[config.rule]]\nnamespace = \"pub*\"\nsyntax = \"refuse\"\n";
    let node = Node::with(Config::new().more(rule));
    let path = archive(&node, &[("G/a.yml", b"a: 1"), ("G/b.yml", b"b: ["), ("G/c.yml", b"c: 1")]);
    fails(&node, &["import", &path, "--dry-run"], "G/b.yml: ");
    fails(&node, &["import", &path], "G/b.yml: ");
    assert!(!done(&node, &["list"]).contains(".yml"));

    fails(&node, &["import", &path, "-n", "dev"], "--create-namespace");
    let output = done(&node, &["import", &path, "-n", "dev", "--create-namespace"]);
    assert!(
        output.contains("published: 3") && output.contains("G/b.yml has a syntax error: line"),
        "{output}"
    );
}

#[test]
fn an_import_fails_if_it_leaves_out_what_was_not_to_be_skipped() {
    let node = Node::start();
    let path = archive(&node, &[("G/a.yml", b"a: 1"), ("G/b.yml", b"b: \xD5\xC5")]);
    fails(&node, &["import", &path, "--dry-run"], "G/b.yml (the text is not UTF-8");
    fails(&node, &["import", &path], "G/b.yml (the text is not UTF-8");

    let listed = b"metadata:\n- {dataId: a.yml, group: G, type: yaml}\n";
    let path = archive(&node, &[("G/a.yml", b"a: 1"), ("G/b.yml", b"b: 1"), (".metadata.yml", listed)]);
    fails(&node, &["import", &path, "--policy", "skip"], "G/b.yml (.metadata.yml does not list it");

    let path = archive(
        &node,
        &[("shop/README.md", b"# Shop"), ("shop/G/a.yml", b"a: 2"), ("shop/H/c.yml", b"c: 1")],
    );
    fails(&node, &["import", &path, "--group", "H"], "omit --group");
    let output = done(&node, &["import", &path, "--policy", "skip"]);
    assert!(output.contains("published: 1") && output.contains("skipped: G/a.yml"), "{output}");
    let all = done(&node, &["list"]);
    assert!(all.contains("c.yml") && !all.contains("README"), "{all}");
}

#[test]
fn an_export_counts_its_configurations_and_fails_without_any() {
    let node = Node::start();
    done(&node, &["import", &archive(&node, &[("G/a", b"x"), ("H/b", b"y")])]);
    let file = node.folder().join("export.zip");
    let path = file.to_str().expect("a path");
    fails(&node, &["export", path, "-n", "prdo"], "namespace prdo does not exist");
    fails(&node, &["export", path, "-g", "OTHER"], "Nothing was exported");
    assert!(!file.exists());
    assert!(done(&node, &["export", path, "-g", "*"]).contains("2 configurations"));
}
