use super::*;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use muster_core::config::ConfigType;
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
const EXPORTED_LEGACY: &str = "UEsDBBQACAgIAGB4kl0AAAAAAAAAAAAAAAAXAAAAREVGQVVMVF9HUk9VUC9zaG9wLnlhbWxLzSuzUkhJLQMAUEsHCNyPSl4KAAAA\
     CAAAAFBLAQIUABQACAgIAGB4kl3cj0peCgAAAAgAAAAXAAAAAAAAAAAAAAAAAAAAAABERUZBVUxUX0dST1VQL3Nob3AueWFtbFBL\
     BQYAAAAAAQABAEUAAABPAAAAAAA=";

fn bytes(text: &str) -> Bytes {
    STANDARD.decode(text).unwrap().into()
}

fn pack(entries: &[(&str, &str)]) -> Bytes {
    pack_bytes(&entries.iter().map(|(name, text)| (*name, text.as_bytes())).collect::<Vec<_>>())
}

fn pack_bytes(entries: &[(&str, &[u8])]) -> Bytes {
    let mut archive = ZipWriter::new(std::io::Cursor::new(Vec::new()));
    for (name, text) in entries {
        archive.start_file(*name, SimpleFileOptions::default()).unwrap();
        archive.write_all(text).unwrap();
    }
    archive.finish().unwrap().into_inner().into()
}

fn export(format: MetadataFormat, items: &[ArchiveItem]) -> Bytes {
    let (mut out, mut items) = (Vec::new(), items.iter().cloned());
    write(&mut out, format, || Ok(items.next())).unwrap();
    out.into()
}

fn item(group: &str, data_id: &str, text: &str) -> ArchiveItem {
    ArchiveItem {
        group: group.into(),
        data_id: data_id.into(),
        content: text.into(),
        metadata: PublishMetadata::default(),
    }
}

#[test]
fn e001_e004_e008_nacos_exports_are_read() {
    let found = read(bytes(EXPORTED)).unwrap();
    let [shop] = &found.items[..] else { panic!("{found:?}") };
    assert_eq!((&*shop.group, &*shop.data_id), ("DEFAULT_GROUP", "shop.yaml"));
    assert!(shop.content.starts_with("server:\n  port: 80"), "{}", shop.content);
    assert_eq!((shop.metadata.kind, shop.metadata.app.as_deref()), (Some(ConfigType::Yaml), Some("shop")));
    assert_eq!(found.unrecognised, [""; 0]);
    let legacy = read(bytes(EXPORTED_LEGACY)).unwrap();
    assert_eq!(legacy.items[0].metadata.kind, Some(ConfigType::Yaml), "from its name (E015)");
}

#[test]
fn e002_e003_legacy_metadata_sets_applications() {
    let archive = pack(&[("G/a.b.yaml", "x: 1"), ("G/plain", "x"), (".meta.yml", "G.a.b~yaml.app=shop\r\n")]);
    let found = read(archive).unwrap();
    let apps: Vec<_> = found.items.iter().map(|item| item.metadata.app.as_deref()).collect();
    assert_eq!(apps, [Some("shop"), None]);
    assert_eq!(found.items[1].metadata.kind, None);
    for broken in ["G.a.app", "G.a.app=b=c"] {
        let result = read(pack(&[("G/a", "x"), (".meta.yml", broken)]));
        assert!(matches!(result, Err(ArchiveError::Metadata(".meta.yml", _))), "{result:?}");
    }
}

#[test]
fn e005_e007_any_root_key_and_unknown_keys_are_accepted() {
    let yaml = "anything:\n- dataId: cipher-a\n  group: G\n  type: json\n  encryptedDataKey: k\n  new: 1\nmore: [1]\n";
    let found = read(pack(&[(".metadata.yml", yaml), ("G/cipher-a", "…")])).unwrap();
    let [imported] = &found.items[..] else { panic!("{found:?}") };
    assert_eq!((&*imported.metadata.encrypted_key, imported.metadata.kind), ("k", Some(ConfigType::Json)));
}

#[test]
fn e012_e013_missing_types_are_inferred_and_unmatched_entries_reported() {
    let yaml = "metadata:\n- {dataId: a.json, group: G}\n- {dataId: gone, group: G, type: text}\n";
    let found = read(pack(&[(".metadata.yml", yaml), ("G/a.json", "{}"), ("G/unsaid", "x")])).unwrap();
    assert_eq!(found.items.len(), 1);
    assert_eq!(found.items[0].metadata.kind, Some(ConfigType::Json));
    assert_eq!(
        found.unrecognised,
        [
            "G/unsaid (.metadata.yml does not list it: add it there, or remove .metadata.yml)",
            "G/gone (.metadata.yml lists it, but the file is missing)"
        ]
    );
    let result = read(pack(&[(".metadata.yml", "- a\n-"), ("G/a", "x")]));
    assert!(matches!(result, Err(ArchiveError::Metadata(..))), "{result:?}");
}

#[test]
fn e014_repacked_archives_are_read() {
    let found = read(pack(&[
        ("export/.metadata.yml", "metadata:\n- {dataId: a, group: G, type: text}\n"),
        ("export/G/a", "x"),
        ("__MACOSX/G/._a", "?"),
        ("export/.DS_Store", "?"),
    ]));
    let found = found.unwrap();
    assert_eq!((&*found.items[0].content, found.items.len(), found.unrecognised.len()), ("x", 1, 0));
    let found = read(pack(&[("G\\a.toml", "x = 1"), ("H/b/c", "x")])).unwrap();
    assert_eq!(found.items[0].metadata.kind, Some(ConfigType::Toml));
    assert_eq!(found.unrecognised, ["H/b/c (entries must be named GROUP/NAME)"]);
}

#[test]
fn invalid_archive_is_rejected_with_a_reason() {
    let error_of = |archive: Bytes| read(archive).unwrap_err().to_string();
    assert!(error_of(Bytes::from_static(b"not a zip")).contains("not a zip archive"));
    assert!(error_of(pack(&[])).contains("empty"));
    assert!(error_of(pack(&[("a.yaml", "x")])).contains("GROUP/NAME"));
}

fn names(found: &ArchiveContents) -> Vec<String> {
    found.items.iter().map(|item| format!("{}/{}", item.group, item.data_id)).collect()
}

#[test]
fn documents_and_ignored_files_are_never_published() {
    let found = read(pack(&[
        ("shop/README.md", "# Shop"),
        ("shop/G/a.yml", "a: 1"),
        ("shop/G/.gitkeep", ""),
        ("shop/G/._a.yml", "\0\u{5}\u{16}\u{7}"),
        ("shop/.git/HEAD", "ref"),
    ]))
    .unwrap();
    assert_eq!(names(&found), ["G/a.yml"]);
    assert_eq!((found.ignored, found.unrecognised.len()), (vec!["README.md".to_owned()], 0));
    assert_eq!(names(&read(pack(&[("backup/shop/G/a", "x")])).unwrap()), ["G/a"]);
    assert_eq!(names(&read(pack(&[("G/README.md", "x")])).unwrap()), ["G/README.md"]);
    let ambiguous = read(pack(&[("shop/run.sh", "x"), ("shop/G/a", "x")]));
    assert!(matches!(ambiguous, Err(ArchiveError::Ambiguous { .. })), "{ambiguous:?}");
}

#[test]
fn unreadable_entry_is_reported_once_with_its_cause() {
    let listed = b"metadata:\n- {dataId: a, group: G}\n- {dataId: b, group: G}\n";
    let found =
        read(pack_bytes(&[(METADATA, listed), ("G/a", b"\xFF\xFEx\0"), ("G/b", b"\xD5\xC5")])).unwrap();
    assert_eq!(found.items[0].content, "x");
    let [gbk] = &found.unrecognised[..] else { panic!("{found:?}") };
    assert!(gbk.starts_with("G/b (the text is not UTF-8"), "{gbk}");

    let error_of = |archive: Bytes| read(archive).unwrap_err().to_string();
    assert!(error_of(pack_bytes(&[(METADATA, b"\xD5\xC5"), ("G/a", b"x")])).contains("not UTF-8"));
    assert!(error_of(pack(&[(METADATA, "metadata:\n- {a"), ("G/a", "x")])).contains("cannot be read: line "));
    let plain = pack(&[("G/a", "x")]);
    assert!(error_of(pack_bytes(&[("x.zip", &plain)])).contains("x.zip (nested archive"));
    let mut gbk_name = pack(&[("G/@@", "x")]).to_vec();
    while let Some(at) = gbk_name.windows(4).position(|bytes| bytes == b"G/@@") {
        gbk_name[at + 2..at + 4].copy_from_slice(b"\xD5\xC5");
    }
    assert!(error_of(gbk_name.into()).contains("its name is not UTF-8"));
    // The flags are at offset 8 of a central directory header, and the method at offset 10.
    let header = plain.windows(4).position(|bytes| bytes == b"PK\x01\x02").unwrap();
    for (offset, value, cause) in [(8, 1, "password"), (10, 12, "Deflate")] {
        let mut edited = plain.to_vec();
        edited[header + offset] = value;
        let error_of = error_of(edited.into());
        assert!(error_of.contains("G/a (") && error_of.contains(cause), "{error_of}");
    }
}

#[test]
fn a_damaged_name_is_rejected() {
    let mut archive = pack(&[("G/one", "1")]).to_vec();
    let at = archive.windows(5).rposition(|bytes| bytes == b"G/one").unwrap();
    archive[at..at + 5].copy_from_slice(b"G/two");
    let error = read(archive.into()).unwrap_err().to_string();
    assert!(error.contains("its name is damaged"), "{error}");
}

#[test]
fn duplicate_entries_are_rejected() {
    // The writer refuses duplicates, so the second entry is renamed afterwards.
    let mut same = pack(&[("G/one", "1"), ("G/two", "2")]).to_vec();
    while let Some(at) = same.windows(5).position(|bytes| bytes == b"G/two") {
        same[at..at + 5].copy_from_slice(b"G/one");
    }
    for archive in [same.into(), pack(&[("G/one", "1"), ("G\\one", "2")])] {
        let result = read(archive);
        assert!(matches!(&result, Err(ArchiveError::Duplicate(name)) if name == "G/one"), "{result:?}");
    }
}

#[test]
fn an_export_keeps_byte_order_marks() {
    let items = [item("G", "a.yaml", "\u{feff}a: 1"), item("G", "b.properties", "\u{feff}b=1")];
    let contents =
        |archive| read(archive).unwrap().items.into_iter().map(|item| item.content).collect::<Vec<_>>();
    assert_eq!(contents(export(MetadataFormat::Current, &items)), ["\u{feff}a: 1", "\u{feff}b=1"]);
    let hand_made = pack(&[("G/a.yaml", "\u{feff}a: 1"), ("G/b.properties", "\u{feff}b=1")]);
    assert_eq!(contents(hand_made), ["\u{feff}a: 1", "b=1"]);
}

#[test]
fn metadata_follows_yaml_for_nulls_and_control_characters() {
    let description = |value: &str| {
        let listed = format!("\u{feff}metadata:\n- dataId: a\n  desc: {value}\n  group: G\n");
        read(pack(&[(METADATA, &listed), ("G/a", "x")])).unwrap().items.remove(0).metadata.description
    };
    assert_eq!(["null", "~", "", "'null'"].map(description), [None, None, None, Some("null".into())]);

    let mut sample = item("G", "a", "x");
    sample.metadata.description = Some("a\u{96}\u{7f}\u{85}\u{2028}b".into());
    let items = [sample];
    assert!(metadata::render(&items).contains(r#"desc: "a\u0096\u007f\u0085\u2028b""#));
    assert_eq!(
        read(export(MetadataFormat::Current, &items)).unwrap().items[0].metadata.description,
        items[0].metadata.description
    );
}

#[test]
fn unfinished_archive_is_invalid() {
    let mut out = Vec::new();
    let mut items = [Ok(Some(item("G", "a", "x"))), Err(std::io::ErrorKind::Other.into())].into_iter();
    write(&mut out, MetadataFormat::Current, || items.next().unwrap()).unwrap_err();
    assert!(read(out.into()).is_err());
}

#[test]
fn e002_legacy_metadata_is_written_only_with_applications() {
    let names = |items: &[ArchiveItem]| {
        let archive =
            zip::ZipArchive::new(std::io::Cursor::new(export(MetadataFormat::Legacy, items))).unwrap();
        archive.file_names().map(|name| name.unwrap().into_owned()).collect::<Vec<_>>()
    };
    let mut sample = item("G", "a.yaml", "x");
    assert_eq!(names(std::slice::from_ref(&sample)), ["G/a.yaml"]);
    sample.metadata.app = Some("shop".into());
    assert_eq!(names(&[sample]), ["G/a.yaml", ".meta.yml"]);
}

#[test]
fn names_cannot_escape_their_directory_and_round_trip() {
    let names =
        [".", "..", "C:", "__MACOSX", ".ignore", ".git", ".meta.yml", ".metadata.yml", ".profile", "G"];
    for (group, data_id) in names.iter().flat_map(|group| names.map(|data_id| (*group, data_id))) {
        for format in [MetadataFormat::Current, MetadataFormat::Legacy] {
            let metadata = PublishMetadata { app: Some("a=b|c\nd".into()), ..PublishMetadata::default() };
            let archive = export(format, &[ArchiveItem { metadata, ..item(group, data_id, "x") }]);
            for name in zip::ZipArchive::new(std::io::Cursor::new(&archive)).unwrap().file_names_raw() {
                let name = String::from_utf8_lossy(name);
                assert!(
                    !name.starts_with("C:") && name.split('/').all(|part| part != "." && part != ".."),
                    "{name}"
                );
            }
            let found = read(archive).unwrap().items.remove(0);
            assert_eq!((&*found.group, &*found.data_id), (group, data_id));
            assert_eq!(found.metadata.app.as_deref(), Some("a=b|c\nd"));
        }
    }
}

#[test]
fn metadata_size_is_limited() {
    let list = |count| format!("metadata:\n{}", "- {dataId: a, group: G}\n".repeat(count));
    assert!(metadata::read(&list(3), 3).is_ok() && metadata::read_legacy("a=b\nc=d", 2).is_ok());
    assert!(matches!(metadata::read(&list(4), 3), Err(metadata::MetadataError::TooManyItems)));
    assert!(matches!(metadata::read_legacy("a=b\nc=d", 1), Err(metadata::MetadataError::TooManyItems)));
    let bracketed = format!("{{metadata: [], more: [{}]}}", "a,".repeat(200_000));
    assert!(matches!(metadata::read(&bracketed, 3), Err(metadata::MetadataError::LongValue)));
}

proptest! {
    #[test]
    fn c050_archive_round_trips(
        contents in prop::collection::btree_map("[A-Za-z0-9_.:-]{1,9}", "\u{feff}?\\PC{1,40}", 1..5),
        app in "\\PC{0,9}",
        tags in prop::collection::vec("[a-z\u{5f20}]{1,4}", 0..3),
        description in prop::option::of("\\PC{1,20}"),
        encrypted_key in "[a-zA-Z0-9=+/]{0,9}",
    ) {
        let items = contents.into_iter().map(|(data_id, text)| {
            let yaml = |text: &str| (!text.trim().is_empty()).then(|| text.into());
            let tags = (!tags.is_empty()).then(|| tags.iter().map(|tag| tag.as_str().into()).collect());
            let description = description.as_deref().and_then(yaml);
            let encrypted_key = encrypted_key.as_str().into();
            let metadata = PublishMetadata { kind: Some(ConfigType::Json), app: yaml(&app), tags, description, encrypted_key, ..PublishMetadata::default() };
            ArchiveItem { metadata, ..item("G", &data_id, &text) }
        });
        let items: Vec<ArchiveItem> = items.collect();
        let found = read(export(MetadataFormat::Current, &items)).unwrap();
        prop_assert_eq!(format!("{:?}", found.items), format!("{:?}", items));
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..200), cut in 0_usize..400) {
        let _ = read(bytes.clone().into());
        let mut archive = self::bytes(EXPORTED).to_vec();
        let at = cut % archive.len();
        archive.splice(at..(at + bytes.len() % 9).min(archive.len()), bytes);
        let _ = read(archive.into());
    }
}

#[test]
fn both_formats_mark_a_secret() {
    let mut items = [item("G", "db.yaml", "a: 1"), item("G", "open.yaml", "a: 1")];
    items[0].metadata.is_from_secret = true;
    for format in [MetadataFormat::Current, MetadataFormat::Legacy] {
        let found = read(export(format, &items)).unwrap().items;
        assert_eq!(found.iter().map(|item| item.metadata.is_from_secret).collect::<Vec<_>>(), [true, false]);
    }
}
