use super::*;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use muster_core::config::Kind;
use proptest::prelude::*;
use std::io::Write;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

/// The response of Nacos 2.5.1 to `exportV2=true`.
const EXPORTED: &str = "UEsDBBQACAgIAGB4kl0AAAAAAAAAAAAAAAAXAAAAREVGQVVMVF9HUk9VUC9zaG9wLnlhbWwrTi0qSy2y4lJQKMgvKrFSsDCwMABy\
     8hJzU60UkhPTDq/kqrBSMOQCAFBLBwg5leqRKQAAACgAAABQSwMEFAAICAgAYHiSXQAAAAAAAAAAAAAAAA0AAAAubWV0YWRhdGEu\
     eW1sy00tSUxJLEm04tJVSCwo8EvMTbVSKM7IL+BSUACJe6ZAuHqVibk5QLH0ovzSAisFF1c3x1CfkHj3IP/QAKBwSWUBUB9YDQBQ\
     SwcI6liUB0cAAABSAAAAUEsBAhQAFAAICAgAYHiSXTmV6pEpAAAAKAAAABcAAAAAAAAAAAAAAAAAAAAAAERFRkFVTFRfR1JPVVAv\
     c2hvcC55YW1sUEsBAhQAFAAICAgAYHiSXepYlAdHAAAAUgAAAA0AAAAAAAAAAAAAAAAAbgAAAC5tZXRhZGF0YS55bWxQSwUGAAAA\
     AAIAAgCAAAAA8AAAAAAA";
/// The response of Nacos 2.5.1 to `export=true`.
const EXPORTED_OLD: &str = "UEsDBBQACAgIAGB4kl0AAAAAAAAAAAAAAAAXAAAAREVGQVVMVF9HUk9VUC9zaG9wLnlhbWxLzSuzUkhJLQMAUEsHCNyPSl4KAAAA\
     CAAAAFBLAQIUABQACAgIAGB4kl3cj0peCgAAAAgAAAAXAAAAAAAAAAAAAAAAAAAAAABERUZBVUxUX0dST1VQL3Nob3AueWFtbFBL\
     BQYAAAAAAQABAEUAAABPAAAAAAA=";

fn bytes(text: &str) -> Bytes {
    STANDARD.decode(text).unwrap().into()
}

fn packed(entries: &[(&str, &str)]) -> Bytes {
    packed_bytes(&entries.iter().map(|(name, text)| (*name, text.as_bytes())).collect::<Vec<_>>())
}

fn packed_bytes(entries: &[(&str, &[u8])]) -> Bytes {
    let mut archive = ZipWriter::new(std::io::Cursor::new(Vec::new()));
    for (name, text) in entries {
        archive.start_file(*name, SimpleFileOptions::default()).unwrap();
        archive.write_all(text).unwrap();
    }
    archive.finish().unwrap().into_inner().into()
}

fn written(style: Style, items: &[Item]) -> Bytes {
    let (mut out, mut items) = (Vec::new(), items.iter().cloned());
    write(&mut out, style, || Ok(items.next())).unwrap();
    out.into()
}

fn item(group: &str, data_id: &str, text: &str) -> Item {
    Item { group: group.into(), data_id: data_id.into(), text: text.into(), given: Given::default() }
}

#[test]
fn e001_e004_e008_what_a_nacos_exported_is_read() {
    let found = read(bytes(EXPORTED)).unwrap();
    let [shop] = &found.items[..] else { panic!("{found:?}") };
    assert_eq!((&*shop.group, &*shop.data_id), ("DEFAULT_GROUP", "shop.yaml"));
    assert!(shop.text.starts_with("server:\n  port: 80"), "{}", shop.text);
    assert_eq!((shop.given.kind, shop.given.app.as_deref()), (Some(Kind::Yaml), Some("shop")));
    assert_eq!(found.unrecognised, [""; 0]);
    let old = read(bytes(EXPORTED_OLD)).unwrap();
    assert_eq!(old.items[0].given.kind, Some(Kind::Yaml), "from its name (E015)");
}

#[test]
fn e002_e003_old_metadata_name_applications() {
    let archive =
        packed(&[("G/a.b.yaml", "x: 1"), ("G/plain", "x"), (".meta.yml", "G.a.b~yaml.app=shop\r\n")]);
    let found = read(archive).unwrap();
    let apps: Vec<_> = found.items.iter().map(|item| item.given.app.as_deref()).collect();
    assert_eq!(apps, [Some("shop"), None]);
    assert_eq!(found.items[1].given.kind, Some(Kind::Text));
    for broken in ["G.a.app", "G.a.app=b=c"] {
        let refused = read(packed(&[("G/a", "x"), (".meta.yml", broken)]));
        assert!(matches!(refused, Err(ArchiveError::Metadata(".meta.yml", _))), "{refused:?}");
    }
}

#[test]
fn e005_e007_any_root_key_and_more_keys_are_read() {
    let said = "anything:\n- dataId: cipher-a\n  group: G\n  type: json\n  encryptedDataKey: k\n  new: 1\nmore: [1]\n";
    let found = read(packed(&[(".metadata.yml", said), ("G/cipher-a", "…")])).unwrap();
    let [one] = &found.items[..] else { panic!("{found:?}") };
    assert_eq!((&*one.given.encrypted_key, one.given.kind), ("k", Some(Kind::Json)));
}

#[test]
fn e012_e013_what_has_no_type_gets_one_and_what_has_no_partner_is_named() {
    let said = "metadata:\n- {dataId: a.json, group: G}\n- {dataId: gone, group: G, type: text}\n";
    let found = read(packed(&[(".metadata.yml", said), ("G/a.json", "{}"), ("G/unsaid", "x")])).unwrap();
    assert_eq!(found.items.len(), 1);
    assert_eq!(found.items[0].given.kind, Some(Kind::Json));
    assert_eq!(
        found.unrecognised,
        [
            "G/unsaid (.metadata.yml does not list it: add it there, or remove .metadata.yml)",
            "G/gone (.metadata.yml lists it, but the file is missing)"
        ]
    );
    let refused = read(packed(&[(".metadata.yml", "- a\n-"), ("G/a", "x")]));
    assert!(matches!(refused, Err(ArchiveError::Metadata(..))), "{refused:?}");
}

#[test]
fn e014_archives_that_were_packed_again_are_read() {
    let found = read(packed(&[
        ("export/.metadata.yml", "metadata:\n- {dataId: a, group: G, type: text}\n"),
        ("export/G/a", "x"),
        ("__MACOSX/G/._a", "?"),
        ("export/.DS_Store", "?"),
    ]));
    let found = found.unwrap();
    assert_eq!((&*found.items[0].text, found.items.len(), found.unrecognised.len()), ("x", 1, 0));
    let found = read(packed(&[("G\\a.toml", "x = 1"), ("H/b/c", "x")])).unwrap();
    assert_eq!(found.items[0].given.kind, Some(Kind::Toml));
    assert_eq!(found.unrecognised, ["H/b/c (entries must be named GROUP/NAME)"]);
}

#[test]
fn what_is_no_archive_is_refused_with_the_reason() {
    let why = |archive: Bytes| read(archive).unwrap_err().to_string();
    assert!(why(Bytes::from_static(b"not a zip")).contains("not a zip archive"));
    assert!(why(packed(&[])).contains("empty"));
    assert!(why(packed(&[("a.yaml", "x")])).contains("GROUP/NAME"));
}

fn names(found: &Contents) -> Vec<String> {
    found.items.iter().map(|item| format!("{}/{}", item.group, item.data_id)).collect()
}

#[test]
fn documents_and_clutter_are_never_published() {
    let found = read(packed(&[
        ("shop/README.md", "# Shop"),
        ("shop/G/a.yml", "a: 1"),
        ("shop/G/.gitkeep", ""),
        ("shop/G/._a.yml", "\0\u{5}\u{16}\u{7}"),
        ("shop/.git/HEAD", "ref"),
    ]))
    .unwrap();
    assert_eq!(names(&found), ["G/a.yml"]);
    assert_eq!((found.ignored, found.unrecognised.len()), (vec!["README.md".to_owned()], 0));
    assert_eq!(names(&read(packed(&[("backup/shop/G/a", "x")])).unwrap()), ["G/a"]);
    assert_eq!(names(&read(packed(&[("G/README.md", "x")])).unwrap()), ["G/README.md"]);
    let unclear = read(packed(&[("shop/run.sh", "x"), ("shop/G/a", "x")]));
    assert!(matches!(unclear, Err(ArchiveError::Ambiguous { .. })), "{unclear:?}");
}

#[test]
fn an_unreadable_entry_is_named_once_with_its_cause() {
    let listed = b"metadata:\n- {dataId: a, group: G}\n- {dataId: b, group: G}\n";
    let found =
        read(packed_bytes(&[(METADATA, listed), ("G/a", b"\xFF\xFEx\0"), ("G/b", b"\xD5\xC5")])).unwrap();
    assert_eq!(found.items[0].text, "x");
    let [gbk] = &found.unrecognised[..] else { panic!("{found:?}") };
    assert!(gbk.starts_with("G/b (the text is not UTF-8"), "{gbk}");

    let why = |archive: Bytes| read(archive).unwrap_err().to_string();
    assert!(why(packed_bytes(&[(METADATA, b"\xD5\xC5"), ("G/a", b"x")])).contains("not UTF-8"));
    assert!(why(packed(&[(METADATA, "metadata:\n- {a"), ("G/a", "x")])).contains("cannot be read: line "));
    let plain = packed(&[("G/a", "x")]);
    assert!(why(packed_bytes(&[("x.zip", &plain)])).contains("x.zip (nested archive"));
    // The flags are at offset 8 of a central directory header, and the method at offset 10.
    let header = plain.windows(4).position(|bytes| bytes == b"PK\x01\x02").unwrap();
    for (offset, value, cause) in [(8, 1, "password"), (10, 12, "Deflate")] {
        let mut edited = plain.to_vec();
        edited[header + offset] = value;
        let why = why(edited.into());
        assert!(why.contains("G/a (") && why.contains(cause), "{why}");
    }
}

#[test]
fn two_entries_with_one_name_are_refused() {
    // The writer refuses duplicates, so the second entry is renamed afterwards.
    let mut same = packed(&[("G/one", "1"), ("G/two", "2")]).to_vec();
    while let Some(at) = same.windows(5).position(|bytes| bytes == b"G/two") {
        same[at..at + 5].copy_from_slice(b"G/one");
    }
    for archive in [same.into(), packed(&[("G/one", "1"), ("G\\one", "2")])] {
        let refused = read(archive);
        assert!(matches!(&refused, Err(ArchiveError::Duplicate(name)) if name == "G/one"), "{refused:?}");
    }
}

#[test]
fn an_export_keeps_byte_order_marks() {
    let items = [item("G", "a.yaml", "\u{feff}a: 1"), item("G", "b.properties", "\u{feff}b=1")];
    let texts = |archive| read(archive).unwrap().items.into_iter().map(|item| item.text).collect::<Vec<_>>();
    assert_eq!(texts(written(Style::New, &items)), ["\u{feff}a: 1", "\u{feff}b=1"]);
    let hand_made = packed(&[("G/a.yaml", "\u{feff}a: 1"), ("G/b.properties", "\u{feff}b=1")]);
    assert_eq!(texts(hand_made), ["\u{feff}a: 1", "b=1"]);
}

#[test]
fn metadata_follow_yaml_for_nulls_and_control_characters() {
    let description = |value: &str| {
        let listed = format!("\u{feff}metadata:\n- dataId: a\n  desc: {value}\n  group: G\n");
        read(packed(&[(METADATA, &listed), ("G/a", "x")])).unwrap().items.remove(0).given.description
    };
    assert_eq!(["null", "~", "", "'null'"].map(description), [None, None, None, Some("null".into())]);

    let mut one = item("G", "a", "x");
    one.given.description = Some("a\u{96}\u{7f}\u{85}\u{2028}b".into());
    let items = [one];
    assert!(metadata::written(&items).contains(r#"desc: "a\u0096\u007f\u0085\u2028b""#));
    assert_eq!(
        read(written(Style::New, &items)).unwrap().items[0].given.description,
        items[0].given.description
    );
}

#[test]
fn an_archive_that_was_not_finished_is_none() {
    let mut out = Vec::new();
    let mut items = [Ok(Some(item("G", "a", "x"))), Err(std::io::ErrorKind::Other.into())].into_iter();
    write(&mut out, Style::New, || items.next().unwrap()).unwrap_err();
    assert!(read(out.into()).is_err());
}

#[test]
fn e002_old_metadata_are_only_written_with_applications() {
    let names = |items: &[Item]| {
        let archive = zip::ZipArchive::new(std::io::Cursor::new(written(Style::Old, items))).unwrap();
        archive.file_names().map(|name| name.unwrap().into_owned()).collect::<Vec<_>>()
    };
    let mut one = item("G", "a.yaml", "x");
    assert_eq!(names(std::slice::from_ref(&one)), ["G/a.yaml"]);
    one.given.app = Some("shop".into());
    assert_eq!(names(&[one]), ["G/a.yaml", ".meta.yml"]);
}

#[test]
fn every_name_stays_in_its_folder_and_is_imported_again() {
    let names =
        [".", "..", "C:", "__MACOSX", ".ignore", ".git", ".meta.yml", ".metadata.yml", ".profile", "G"];
    for (group, data_id) in names.iter().flat_map(|group| names.map(|data_id| (*group, data_id))) {
        for style in [Style::New, Style::Old] {
            let given = Given { app: Some("a=b|c\nd".into()), ..Given::default() };
            let archive = written(style, &[Item { given, ..item(group, data_id, "x") }]);
            for name in zip::ZipArchive::new(std::io::Cursor::new(&archive)).unwrap().file_names_raw() {
                let name = String::from_utf8_lossy(name);
                assert!(
                    !name.starts_with("C:") && name.split('/').all(|part| part != "." && part != ".."),
                    "{name}"
                );
            }
            let found = read(archive).unwrap().items.remove(0);
            assert_eq!((&*found.group, &*found.data_id), (group, data_id));
            assert_eq!(found.given.app.as_deref(), Some("a=b|c\nd"));
        }
    }
}

#[test]
fn metadata_are_read_within_bounds() {
    let list = |count| format!("metadata:\n{}", "- {dataId: a, group: G}\n".repeat(count));
    assert!(metadata::read(&list(3), 3).is_ok() && metadata::read_old("a=b\nc=d", 2).is_ok());
    assert!(matches!(metadata::read(&list(4), 3), Err(metadata::Unreadable::TooManyItems)));
    assert!(matches!(metadata::read_old("a=b\nc=d", 1), Err(metadata::Unreadable::TooManyItems)));
    let bracketed = format!("{{metadata: [], more: [{}]}}", "a,".repeat(200_000));
    assert!(matches!(metadata::read(&bracketed, 3), Err(metadata::Unreadable::LongValue)));
}

proptest! {
    #[test]
    fn c050_what_is_written_is_read_back(
        texts in prop::collection::btree_map("[A-Za-z0-9_.:-]{1,9}", "\u{feff}?\\PC{1,40}", 1..5),
        app in "\\PC{0,9}",
        tags in prop::collection::vec("[a-z\u{5f20}]{1,4}", 0..3),
        description in prop::option::of("\\PC{1,20}"),
        encrypted_key in "[a-zA-Z0-9=+/]{0,9}",
    ) {
        let items = texts.into_iter().map(|(data_id, text)| {
            let said = |text: &str| Some(text.into()).filter(|_| !text.trim().is_empty());
            let tags = (!tags.is_empty()).then(|| tags.iter().map(|tag| tag.as_str().into()).collect());
            let description = description.as_deref().and_then(said);
            let encrypted_key = encrypted_key.as_str().into();
            let given = Given { kind: Some(Kind::Json), app: said(&app), tags, description, encrypted_key, ..Given::default() };
            Item { given, ..item("G", &data_id, &text) }
        });
        let items: Vec<Item> = items.collect();
        let found = read(written(Style::New, &items)).unwrap();
        prop_assert_eq!(format!("{:?}", found.items), format!("{:?}", items));
    }

    #[test]
    fn any_bytes_are_judged(bytes in prop::collection::vec(any::<u8>(), 0..200), cut in 0_usize..400) {
        let _ = read(bytes.clone().into());
        let mut archive = self::bytes(EXPORTED).to_vec();
        let at = cut % archive.len();
        archive.splice(at..(at + bytes.len() % 9).min(archive.len()), bytes);
        let _ = read(archive.into());
    }
}
