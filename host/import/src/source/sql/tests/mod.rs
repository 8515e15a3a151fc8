use crate::source::error::Error;
use crate::source::normalize::md5;
use crate::source::notice::NoticeKind;
use crate::source::record::{Config, Password, Record};
use crate::source::selection::Selection;
use crate::source::sql::{Dialect, Dump, DumpOptions};
use muster_core::base::time::Millis;
use muster_core::config::{ConfigType, GrayRule, HistoryOp};
use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;

const HASH: &str = "$2a$10$abcdefghijklmnopqrstuvABCDEFGHIJKLMNOPQRSTUVWXYZ01234";
const INSERT: &str = "INSERT INTO config_info (id, data_id, content) VALUES";

fn read_with(bytes: &[u8], dialect: Option<Dialect>, selection: &Selection) -> Result<Vec<Record>, Error> {
    let options = DumpOptions { time_zone: Some("+08:00".into()), dialect, ..DumpOptions::default() };
    read_with_options(bytes, &options, selection)
}

fn read_with_options(
    bytes: &[u8],
    options: &DumpOptions,
    selection: &Selection,
) -> Result<Vec<Record>, Error> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    let mut records = Vec::new();
    Dump::open(file.path(), options, &mut |_, _| {})?.for_each(selection, &mut |record| {
        records.push(record);
        Ok(())
    })?;
    Ok(records)
}

#[track_caller]
fn read(bytes: impl AsRef<[u8]>) -> Vec<Record> {
    read_with(bytes.as_ref(), None, &Selection::default()).unwrap()
}

#[track_caller]
fn assert_fails(bytes: impl AsRef<[u8]>, line: u64, reason: &str) {
    let error = read_with(bytes.as_ref(), None, &Selection::default()).unwrap_err().to_string();
    assert!(error.starts_with(&format!("line {line}: ")) && error.contains(reason), "{error}");
}

macro_rules! select {
    ($records:expr, $variant:ident) => {
        $records
            .iter()
            .filter_map(|record| if let Record::$variant(item) = record { Some(item) } else { None })
            .collect::<Vec<_>>()
    };
}

mod script;

fn contents(records: &[Record]) -> BTreeMap<String, String> {
    let entry = |config: &Config| (config.version.key.data_id().to_owned(), config.version.content.clone());
    select!(records, Config).into_iter().map(entry).collect()
}

fn count(records: &[Record], kind: NoticeKind) -> Option<u64> {
    let notices = select!(records, Notice).into_iter().filter(|notice| notice.kind == kind);
    notices.map(|notice| notice.count).reduce(|sum, count| sum + count)
}

fn sample(name: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/dumps").join(name))
        .unwrap()
}

const SAMPLES: [&str; 10] = [
    "by-hand",
    "dameng",
    "heidisql",
    "mysqldump",
    "navicat-hex",
    "navicat",
    "pg-dump",
    "postgresql",
    "rows-only",
    "sqlyog",
];

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn every_sample_gives_the_expected_contents_however_it_was_saved() {
    let expected: BTreeMap<String, String> = serde_json::from_str(&sample("expected.json")).unwrap();
    for name in SAMPLES {
        let text = sample(&format!("{name}.sql"));
        let lf = text.replace("\r\n", "\n");
        let crlf = lf.replace('\n', "\r\n");
        let variants = [
            text.clone().into_bytes(),
            format!("\u{feff}{text}").into_bytes(),
            lf.into_bytes(),
            utf16(&format!("\u{feff}{crlf}")),
            format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect(),
            gzip(text.as_bytes()),
            crlf.into_bytes(),
        ];
        // One sample has a stale MD5, which looks like garbled text.
        let options = DumpOptions { allow_garbled: name == "by-hand", ..DumpOptions::default() };
        for (variant, bytes) in variants.iter().enumerate() {
            let records = read_with_options(bytes, &options, &Selection::default());
            assert_eq!(records.map(|records| contents(&records)), Ok(expected.clone()), "{name}, {variant}");
        }
    }
}

#[test]
fn a_truncated_sample_never_gives_part_of_a_content() {
    let expected: BTreeMap<String, String> = serde_json::from_str(&sample("expected.json")).unwrap();
    for name in ["mysqldump", "pg-dump", "postgresql", "navicat-hex"] {
        let text = sample(&format!("{name}.sql")).into_bytes();
        for end in (0..text.len()).step_by(7) {
            let records = read_with(&text[..end], None, &Selection::default()).unwrap_or_default();
            assert!(contents(&records).iter().all(|(id, content)| expected[id] == *content), "{name}, {end}");
        }
    }
}

#[test]
fn oddities_of_the_samples_are_reported() {
    let options =
        DumpOptions { allow_garbled: true, time_zone: Some("+08:00".into()), ..DumpOptions::default() };
    let records =
        read_with_options(sample("by-hand.sql").as_bytes(), &options, &Selection::default()).unwrap();
    let mismatches = select!(records, Config).iter().filter(|config| config.version.has_wrong_md5).count();
    assert_eq!((mismatches, count(&records, NoticeKind::NullText)), (1, Some(1)));
    let config = select!(records, Config)[0];
    assert_eq!((config.usage.as_str(), config.kind), ("", ConfigType::Yaml));
    assert_eq!(config.version.md5.to_string(), "cf19903ef328c7c5232c55b133376ea8");
    assert_eq!(config.version.modified, Some(Millis(1_709_258_400_000)));
    assert!(select!(records, Notice)[0].to_string().contains("10:00:00 is read as 2024-03-01T02:00:00Z"));

    let records = read(sample("navicat.sql"));
    assert_eq!(
        (select!(records, Config).len(), count(&records, NoticeKind::DefaultNamespaceCopy)),
        (2, Some(1))
    );
    assert!(!select!(records, Namespace)[0].declared);

    let records = read(sample("postgresql.sql").replace('\n', "\r\n"));
    assert_eq!(count(&records, NoticeKind::LineEndsRestored), Some(2));
    assert_eq!(select!(records, Config)[0].version.modified, Some(Millis(1_709_258_400_520)));
    let user = select!(records, User)[0];
    assert!(user.enabled && user.password == Password::Unusable);
    assert_eq!(count(&records, NoticeKind::AllUsersDisabled), Some(1));
}

#[test]
fn crlf_that_no_md5_confirms_is_kept_and_reported() {
    let records = read(format!("{INSERT} (1, 'a', 'x\r\ny');\r\n"));
    assert_eq!(
        (&*contents(&records)["a"], count(&records, NoticeKind::LineEndsUnverified)),
        ("x\r\ny", Some(1))
    );
}

#[test]
fn text_that_was_decoded_with_a_code_page_is_refused() {
    let row = |id: &str, content: &str, original: &str| {
        format!(
            "\nINSERT INTO config_info (data_id, content, md5) VALUES ('{id}', '{content}', '{}');",
            md5(original)
        )
    };
    for garbled in ["σ║ôσ¡ÿ", "搴撳瓨", "搴?"] {
        let dump = row("a", garbled, "库存") + &row("b", "plain", "plain");
        assert_fails(&dump, 2, "probably garbled");
        assert_fails(utf16(&format!("\u{feff}{dump}")), 2, "probably garbled");
    }
    // Beside a content that confirms the encoding, a mismatch is an edit by hand.
    assert_eq!(contents(&read(row("a", "库存", "库") + &row("b", "库", "库"))).len(), 2);
    assert_eq!(contents(&read(row("a", "edited", "plain"))).len(), 1);
}

#[test]
fn the_dialect_comes_from_md5s_or_syntax_and_is_never_guessed() {
    let with_md5 = |table: &str, content: &str| {
        format!(r"INSERT INTO {table} (data_id, content, md5) VALUES ('a', 'C:\new', '{}');", md5(content))
    };
    for table in ["config_info", "`config_info`", "\"config_info\""] {
        for content in ["C:\new", r"C:\new"] {
            assert_eq!(contents(&read(with_md5(table, content)))["a"], content, "{table}");
        }
    }
    assert_eq!(contents(&read(with_md5("`config_info`", "edited")))["a"], "C:\new");
    assert_eq!(contents(&read(with_md5("\"config_info\"", "edited")))["a"], r"C:\new");
    let no_escapes = format!("SET sql_mode = 'NO_BACKSLASH_ESCAPES';{}", with_md5("`config_info`", "edited"));
    assert_eq!(contents(&read(no_escapes))["a"], r"C:\new");
    // These are valid in one dialect only.
    assert_eq!(contents(&read(format!(r"{INSERT} (1, 'a', 'it\'s');")))["a"], "it's");
    assert_eq!(contents(&read(format!(r"{INSERT} (1, 'a', 'C:\');")))["a"], r"C:\");

    let ambiguous = format!("\n{}", with_md5("config_info", "edited"));
    assert_fails(&ambiguous, 2, "--dialect");
    let records = read_with(ambiguous.as_bytes(), Some(Dialect::Standard), &Selection::default()).unwrap();
    assert_eq!(contents(&records)["a"], r"C:\new");
    let mixed = with_md5("config_info", "C:\new") + &with_md5("config_info", r"C:\new").replace("'a'", "'b'");
    assert_fails(mixed, 1, "--dialect");
}

#[test]
fn faults_name_their_line() {
    for (second_line, reason) in [
        (
            "INSERT INTO config_info (id, data_id, content) VALUES (2, 'a', 'y');",
            "key a in config_info: line 1",
        ),
        ("INSERT INTO config_info (id, data_id, content) VALUES (1, 'b', 'y');", "duplicate id 1"),
        ("INSERT INTO config_info (id, data_id, content) VALUES (2, 'b');", "2 values for 3 columns"),
        ("INSERT INTO config_info VALUES (2, 'b');", "2 values for 17 columns"),
        ("INSERT INTO config_info (data_id, content) VALUES ('b', 'it's');", "expected `,` or `)`"),
        ("INSERT INTO config_info (data_id, content) VALUES ('b', 'y')", "truncated"),
        ("INSERT INTO config_info (data_id, content) VALUES ('b', 'y\n\n", "never ends"),
        ("INSERT INTO config_info (data_id, content) VALUES ('b', NULL);", "has no content"),
        ("INSERT INTO config_info (data_id, content) VALUES ('b', concat('x', 'y'));", "expression"),
        ("INSERT INTO config_info (data_id, content) VALUES ('b', 0xD5C5);", "not valid UTF-8"),
        ("INSERT INTO config_info (data_id, content, gmt_create) VALUES ('b', 'y', '1/2/24');", "not a time"),
        ("INSERT INTO config_info VALUES(<\"ID\", BIGINT>);", "expected a value"),
        ("INSERT INTO config_info SELECT * FROM other;", "expected VALUES"),
        (
            "UPDATE config_info SET content = replace(content, 'x', 'y');",
            "expression; load the file into a database",
        ),
        ("DELETE FROM config_info WHERE id > 0;", "unsupported condition"),
        ("DELETE FROM config_info WHERE id = 1 OR id = 2;", "unsupported condition"),
        ("ALTER TABLE config_info RENAME TO old;", "not supported"),
        ("RENAME TABLE other TO config_info;", "not a supported SQL statement"),
        ("SET NAMES utf8 INSERT INTO config_info (data_id, content) VALUES ('b', 'y');", "no final `;`"),
        ("COPY users (username) FROM stdin;\ndana\n", "never end"),
        ("INSERT INTO config_info\u{a0}VALUES (2);", "no-break"),
        ("BEGIN;", "never committed"),
        ("-- MySQL dump 10.13", "Dump completed"),
        ("DROP TABLE a.config_info; DROP TABLE b.config_info;", "database of one Nacos"),
    ] {
        assert_fails(format!("{INSERT} (1, 'a', 'x');\n{second_line}"), 2, reason);
    }
    assert_fails([INSERT.as_bytes(), b"\n(1, 'a', '\xD5\xC5');"].concat(), 2, "not valid UTF-8");
    let packed = gzip(format!("{INSERT} (1, 'a', 'x');").as_bytes());
    assert_fails(&packed[..packed.len() - 4], 1, "truncated");
    assert_fails(utf16(&format!("{INSERT} (1, 'a', 'x');")), 1, "needs a byte order mark");
    for (bytes, reason) in [(&b""[..], "none of Nacos's tables"), (b"PK\x03\x04", "zip archive")] {
        assert!(read_with(bytes, None, &Selection::default()).unwrap_err().to_string().contains(reason));
    }
}

#[test]
fn later_statements_change_earlier_rows() {
    let records = read(format!(
        "{INSERT} (1, 'old', 'x'); TRUNCATE TABLE config_info;
        {INSERT} (1, 'a', 'x'), (2, 'b', 'x'), (3, 'c', 'x'), (4, 'd', 'x');
        REPLACE INTO config_info (id, data_id, content) VALUES (9, 'a', 'replaced');
        INSERT IGNORE INTO config_info (id, data_id, content) VALUES (10, 'a', 'ignored');
        UPDATE config_info SET content = 'both', gmt_modified = NOW() WHERE id IN (2, 3);
        UPDATE config_info SET data_id = 'renamed' WHERE (data_id = 'c') AND tenant_id IS NULL;
        UPDATE config_info SET content = 'nobody' WHERE id = 77;
        DELETE FROM config_info WHERE id = '4';
        INSERT INTO flyway_schema_history VALUES (1.5, 'x;y', now());
        CREATE FUNCTION f() AS $body$ INSERT INTO config_info VALUES (1); $body$;
        DELIMITER ;;
        CREATE TRIGGER t BEFORE INSERT ON x BEGIN
        DELETE FROM config_info; END ;;
        DELIMITER ;"
    ));
    let expected =
        [("a", "replaced"), ("b", "both"), ("renamed", "both")].map(|(id, text)| (id.into(), text.into()));
    assert_eq!(contents(&records), expected.into());
    assert_eq!(count(&records, NoticeKind::UpdateWithoutRow), Some(1));
}

#[test]
fn columns_are_read_by_name() {
    let records = read(
        "CREATE TABLE config_info (content text, extra decimal(5, 2), data_id text, PRIMARY KEY (id));
        ALTER TABLE config_info ADD COLUMN encrypted_data_key text NOT NULL, ADD CONSTRAINT c UNIQUE (data_id);
        INSERT INTO config_info VALUES (_binary 'x', -1, N'a.json', 'key'::character varying);",
    );
    let Config { version, kind, .. } = select!(records, Config)[0];
    assert_eq!((&*version.content, &*version.encrypted_data_key, *kind), ("x", "key", ConfigType::Json));
    assert_eq!(version.key.to_string(), "public/DEFAULT_GROUP/a.json");
}

#[test]
fn the_later_of_two_versions_counts() {
    let records = read(
        r#"INSERT INTO config_info (data_id, tenant_id, content, gmt_modified, src_user) VALUES
            ('a', '', 'old', '2024-01-01 00:00:00', NULL), ('a', 'public', 'new', '2024-01-02 00:00:00', NULL),
            ('b', 'public', 'copy', '2024-01-01 00:00:00', 'nacos_namespace_migrate'),
            ('b', '', 'original', '2024-01-01 00:00:00', 'dana');
        INSERT INTO config_tags_relation VALUES (1, 'stale', '', 'a', 'DEFAULT_GROUP', '', 1),
            (2, 'web', '', 'a', 'DEFAULT_GROUP', 'public', 2), (2, 'eu', '', 'a', 'DEFAULT_GROUP', 'public', 3);
        INSERT INTO config_info_gray (data_id, content, gray_name, gray_rule, gmt_modified) VALUES
            ('a', 'gray', 'beta', '{"type":"beta","expr":"127.0.0.1"}', '2024-01-01 00:00:00'),
            ('a', 'odd', 'other', '{"type":"other","expr":"x"}', NULL);
        INSERT INTO config_info_beta (data_id, content, beta_ips, gmt_modified) VALUES
            ('a', 'beta', '127.0.0.2', '2024-01-02 00:00:00');
        INSERT INTO config_info_tag (data_id, content, tag_id) VALUES ('a', 'tagged', 'blue');"#,
    );
    assert_eq!((&*contents(&records)["a"], &*contents(&records)["b"]), ("new", "original"));
    assert_eq!(select!(records, Config)[0].tags, ["web", "eu"]);
    let gray: Vec<_> =
        select!(records, Gray).iter().map(|gray| (gray.rule.name(), &*gray.version.content)).collect();
    assert_eq!(gray, [("beta".into(), "beta"), ("tag_blue".into(), "tagged")]);
    assert_eq!(Some(&select!(records, Gray)[0].rule), GrayRule::beta("127.0.0.2").as_ref());
    assert_eq!(count(&records, NoticeKind::Superseded), Some(2));
    let ambiguous: Vec<_> =
        select!(records, Config).iter().map(|config| config.version.is_ambiguous).collect();
    assert_eq!(ambiguous, [true, false]);
    assert_eq!(count(&records, NoticeKind::UnsupportedGrayRule), Some(1));
}

#[test]
fn accounts_namespaces_and_unsupported_rows() {
    let records = read(format!(
        "INSERT INTO users VALUES ('dana', '{HASH}', TRUE), ('gone', '{HASH}', 0), ('LDAP_kim', '{HASH}', b'1');
        INSERT INTO roles VALUES ('dana', 'ROLE_ADMIN'), ('dana', 'ROLE_ADMIN');
        INSERT INTO permissions VALUES ('readers', ':*:*', 'r');
        INSERT INTO tenant_info VALUES (1, '1', 'dev', 'Development', NULL, 'nacos', 1, 1);
        INSERT INTO tenant_capacity (tenant_id, quota) VALUES ('dev', 50), ('other', 0);
        INSERT INTO config_info_aggr VALUES (1, 'a'), (2, 'b');"
    ));
    let users = select!(records, User);
    assert!(
        matches!(&users[0].password, Password::Bcrypt(hash) if hash.reveal() == HASH) && users[0].enabled
    );
    assert!(!users[1].enabled && users[2].password == Password::Ldap);
    assert_eq!((select!(records, Role).len(), &*select!(records, Permission)[0].resource), (1, ":*:*"));
    assert_eq!(select!(records, Namespace)[0].name, "Development");
    assert_eq!(
        (count(&records, NoticeKind::Quota), count(&records, NoticeKind::UnsupportedTable)),
        (Some(1), Some(2))
    );
}

#[test]
fn the_selection_filters_history_namespaces_and_dubbo_metadata() {
    let dump = "INSERT INTO config_info (tenant_id, group_id, data_id, content) VALUES
            ('', 'mapping', 'org.shop.Orders', 'x'), ('', 'dubbo', 'org.shop.Orders:::provider:shop', 'x'),
            ('', '0123456789abcdef0123456789abcdef', 'shop', 'x'), ('', 'dubbo', 'shop.tag-router', 'x'),
            ('dev', 'G', 'other', 'x');
        INSERT INTO his_config_info (nid, data_id, content, op_type, gmt_modified) VALUES
            (1, 'a', 'first', 'I         ', '2024-01-01 08:00:00'), (2, 'a', 'second', 'D', '2024-01-02 08:00:00');";
    let records = read(dump);
    assert_eq!(
        (count(&records, NoticeKind::DubboMetadata), count(&records, NoticeKind::HistorySkipped)),
        (Some(3), Some(2))
    );
    let selection = Selection {
        history_since: Some(Millis(1_704_153_600_000)),
        skip_dubbo_metadata: true,
        namespaces: vec![String::new()],
        ..Selection::default()
    };
    let records = read_with(dump.as_bytes(), None, &selection).unwrap();
    assert_eq!(contents(&records).into_keys().collect::<Vec<_>>(), ["shop.tag-router"]);
    let history = select!(records, History);
    assert_eq!((history.len(), history[0].id, history[0].operation), (1, 2, HistoryOp::Delete));
    assert_eq!((&*history[0].version.content, select!(records, Namespace).len()), ("second", 0));

    let edited = format!("{dump}\nDELETE FROM his_config_info WHERE nid = 2;");
    assert!(matches!(read_with(edited.as_bytes(), None, &selection), Err(Error::Dump { line: 7, .. })));
}

#[test]
fn contents_may_span_buffers() {
    let content = "😀'\\\n".repeat(100_000);
    let escaped = content.replace('\\', r"\\").replace('\'', "''");
    let dump = format!("INSERT INTO `config_info` (data_id, content) VALUES ('a', '{escaped}');");
    let marked = utf16(&format!("\u{feff}{dump}"));
    assert!(contents(&read(&dump))["a"] == content && contents(&read(marked))["a"] == content);
}

#[test]
fn a_dump_that_changes_between_passes_is_an_error() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("{INSERT} (1, 'a', 'x');")).unwrap();
    let dump = Dump::open(file.path(), &DumpOptions::default(), &mut |_, _| {}).unwrap();
    std::fs::write(&file, format!("{INSERT} (1, 'a', 'y');")).unwrap();
    assert_eq!(dump.for_each(&Selection::default(), &mut |_| Ok(())), Err(Error::Changed));
}
