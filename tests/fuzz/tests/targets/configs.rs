//! Fuzzes the configuration centre's parsers: archives, long poll requests, group keys and content.

use muster_config::archive::{self, ArchiveItem, MetadataFormat};
use muster_config::http::all_changed;
use muster_config::syntax::find_error;
use muster_core::config::{ConfigKey, ConfigType, PublishMetadata};
use muster_fuzz::inputs::for_each_input;
use muster_fuzz::mutation::{Mutation, apply};
use muster_spring::{Format, Node, check, read_plain, read_profiles};
use std::io::{Cursor, Write};

/// Calls `property` with the index of one of `literals` and a mutation of it.
macro_rules! fuzz_mutations {
    ($literals:expr, $property:expr) => {
        for_each_input::<(u8, Vec<Mutation>)>(|(which, edits)| {
            let which = usize::from(*which) % $literals.len();
            $property(which, &*String::from_utf8_lossy(&apply($literals[which].as_bytes(), edits)));
        })
    };
}

fn item(group: &str, data_id: &str, text: &str) -> ArchiveItem {
    ArchiveItem {
        group: group.into(),
        data_id: data_id.into(),
        content: text.into(),
        metadata: PublishMetadata::default(),
    }
}

fn write_archive(format: MetadataFormat, items: &[ArchiveItem]) -> Vec<u8> {
    let (mut bytes, mut items) = (Vec::new(), items.iter().cloned());
    archive::write(&mut bytes, format, || Ok(items.next())).expect("written to memory");
    bytes
}

/// Asserts that `a.yaml`, if it can still be read from `archive`, has its original content.
fn assert_content_unchanged(archive: Vec<u8>) {
    for item in archive::read(archive.into()).map(|found| found.items).unwrap_or_default() {
        assert!(item.data_id != "a.yaml" || item.content == "a: 1", "{item:?}");
    }
}

#[test]
fn mutated_archives() {
    let archive = write_archive(MetadataFormat::Current, &[item("G", "a.yaml", "a: 1")]);
    for_each_input::<Vec<Mutation>>(|edits| assert_content_unchanged(apply(&archive, edits)));
}

/// Mutates the metadata before archiving, because a mutated archive rarely passes the entry checksum.
#[test]
fn mutated_metadata() {
    const NAMES: [&str; 2] = [".metadata.yml", ".meta.yml"];
    const LITERALS: [&str; 2] = [
        "metadata:\n- appName: shop\n  dataId: a.yaml\n  group: G\n  type: \"yaml\"\n",
        "G.a~yaml.app=shop\r\n",
    ];
    let with = |which: usize, text: &str| {
        let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
        for (name, content) in [("G/a.yaml", "a: 1"), (NAMES[which], text)] {
            zip.start_file(name, zip::write::SimpleFileOptions::default()).expect("written to memory");
            zip.write_all(content.as_bytes()).expect("written to memory");
        }
        zip.finish().expect("written to memory").into_inner()
    };
    for (which, literal) in LITERALS.into_iter().enumerate() {
        let found = archive::read(with(which, literal).into()).expect("the seed is valid");
        assert_eq!(found.items[0].metadata.app.as_deref(), Some("shop"));
    }
    fuzz_mutations!(LITERALS, |which, text: &str| assert_content_unchanged(with(which, text)));
}

#[test]
fn c068_mutated_long_polls() {
    const LITERALS: [&str; 1] =
        ["a.yaml\u{2}G\u{2}0cc175b9c0f1b6a831c399e269772661\u{2}dev\u{1}b\u{2}G\u{2}\u{1}"];
    assert_eq!(all_changed(LITERALS[0]).as_deref(), Ok("a.yaml%02G%02dev%01b%02G%01"));
    fuzz_mutations!(LITERALS, |_, text: &str| {
        let lines = text.split('\u{1}').filter(|line| !line.is_empty()).count();
        assert!(all_changed(text).ok().is_none_or(|response| response.matches("%01").count() == lines));
    });
}

#[test]
fn mutated_group_keys() {
    const LITERALS: [&str; 2] = ["a.yaml+G+dev", "a%2Bb%25+G"];
    fuzz_mutations!(LITERALS, |_, text: &str| {
        let key = ConfigKey::from_group_key(text)
            .filter(|key| !key.data_id().is_empty() && !key.group().is_empty());
        assert!(
            key.is_none_or(|key| ConfigKey::from_group_key(&key.group_key(key.namespace())) == Some(key))
        );
    });
}

fn assert_children_are_found(node: &Node) {
    for child in node.children() {
        assert!(node.get(&child.key).is_some_and(|found| std::ptr::eq(found, child)), "{node:?}");
        assert_children_are_found(child);
    }
}

/// Asserts that values are read only from content that passes the syntax check, and that each has a key of its own.
fn assert_values_are_consistent(format: Format, text: &str) {
    let profiles = read_profiles(format, text).into_iter().flatten().flatten().map(|profile| profile.root);
    for root in profiles.chain(read_plain(format, text).unwrap_or_default()) {
        assert!(check(format, text.trim_start_matches('\u{feff}')).is_ok());
        assert_children_are_found(&root);
    }
}

#[test]
fn mutated_content() {
    const KINDS: [ConfigType; 5] =
        [ConfigType::Json, ConfigType::Yaml, ConfigType::Xml, ConfigType::Toml, ConfigType::Properties];
    const LITERALS: [&str; 5] = [
        r#"{"a": [1, "\u00e9", {"b": "${B:1}"} /* c */]} // d"#,
        "a: &x {b: [1_0, '@v@']}\nc.A[0]: *x\nd: |\n  é\n---\nspring.profiles: p|!q\n<<: {g: \"\\u00e9${a.b[0]:${d}}\"}\nc:\n- ? e\n  : 1:30.5\n",
        "<?xml version=\"1.0\"?>\n<!DOCTYPE a [<!ENTITY e 'x'>]>\n<a b=\"${c}\">&e;<![CDATA[é]]></a>",
        "[a.b]\nc = [1, \"é\", {d = ${D}}]\n[[e]]\nf = 1979-05-27\n",
        "a = \\u00e9 \\\n  ${b}\nb[0].c=${a:1}\n#---\nspring.profiles=p\nB.0=1\n",
    ];
    assert!(KINDS.into_iter().zip(LITERALS).all(|(kind, literal)| find_error(kind, literal).is_none()));
    fuzz_mutations!(LITERALS, |which: usize, text: &str| {
        let lines = text.split(['\n', '\r']).count() + 1;
        assert!(find_error(KINDS[which], text).is_none_or(|error| (1..=lines).contains(&error.line)));
        if let Some(format) = Format::of("", KINDS[which].as_str()) {
            assert_values_are_consistent(format, text);
        }
    });
}
